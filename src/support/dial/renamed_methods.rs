//! The macro that keeps the released names of renamed methods. It is here because every other crate depends on
//! this one.

/// Defines deprecated methods that forward to their new names. Each line has the old signature, then the new name.
/// Generic parameters go in square brackets.
#[doc(hidden)]
#[macro_export]
macro_rules! renamed_methods {
    ($owner:ty:) => {};
    ($owner:ty: $(#[$attribute:meta])? async fn $old:ident$([$($generic:tt)*])?($($arg:ident: $type:ty),*) $(-> $out:ty)? = $new:ident; $($rest:tt)*) => {
        impl $owner {
            #[deprecated(note = "renamed; the documentation has the new name")]
            #[doc = concat!("Use [`Self::", stringify!($new), "`].")]
            $(#[$attribute])?
            pub async fn $old$(<$($generic)*>)?($($arg: $type),*) $(-> $out)? {
                Self::$new($($arg),*).await
            }
        }
        $crate::renamed_methods! { $owner: $($rest)* }
    };
    ($owner:ty: $(#[$attribute:meta])? fn $old:ident$([$($generic:tt)*])?($($arg:ident: $type:ty),*) $(-> $out:ty)? = $new:ident; $($rest:tt)*) => {
        impl $owner {
            #[deprecated(note = "renamed; the documentation has the new name")]
            #[doc = concat!("Use [`Self::", stringify!($new), "`].")]
            $(#[$attribute])?
            pub fn $old$(<$($generic)*>)?($($arg: $type),*) $(-> $out)? {
                Self::$new($($arg),*)
            }
        }
        $crate::renamed_methods! { $owner: $($rest)* }
    };
}
