//! Namespaces, schemas, and the results of changes to many keys.
