//! The variables that decide which code a program runs, or where Tenure connects. A key sets one only if the user names
//! it.
//!
//! This guards against a setting such as `path` that has such a name by accident. It is no sandbox: a program's own
//! settings, such as `JAVA_OPTS`, can load code too. Names are listed one by one where a common prefix would catch
//! ordinary settings, as `LD_` would catch `LD_SDK_KEY`. `ENV` is left out, because only interactive shells read it, and
//! it often holds `production`. This module must not know keys.

/// Each effect, with the variables that have it. A trailing `*` stands for any text.
const RESERVED: &[(&str, &str)] = &[
    ("decides which programs are run", "PATH SHELL"),
    ("decides where programs find their own configuration", "HOME XDG_CONFIG_HOME XDG_CONFIG_DIRS"),
    (
        "controls how libraries are loaded",
        "LD_PRELOAD LD_LIBRARY_PATH LD_AUDIT LD_ORIGIN_PATH LD_DEBUG LD_DEBUG_OUTPUT LD_PROFILE LD_PROFILE_OUTPUT \
         LD_DYNAMIC_WEAK LD_SHOW_AUXV LD_TRACE_LOADED_OBJECTS DYLD_* GCONV_PATH GETCONF_DIR GLIBC_TUNABLES LOCPATH \
         NLSPATH MALLOC_TRACE OPENSSL_CONF OPENSSL_ENGINES OPENSSL_MODULES",
    ),
    ("changes how host names are resolved", "HOSTALIASES LOCALDOMAIN RES_OPTIONS RESOLV_HOST_CONF"),
    (
        "changes what a shell runs",
        "BASH_ENV BASH_FUNC_* BASHOPTS SHELLOPTS CDPATH GLOBIGNORE IFS PS4 PROMPT_COMMAND FPATH ZDOTDIR",
    ),
    (
        "makes an interpreter load other code",
        "PYTHONPATH PYTHONHOME PYTHONSTARTUP PYTHONUSERBASE PYTHONINSPECT PERLLIB PERL5LIB PERL5OPT PERL5DB RUBYLIB \
         RUBYOPT GEM_HOME GEM_PATH NODE_OPTIONS NODE_PATH CLASSPATH JAVA_HOME JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS \
         _JAVA_OPTIONS DOTNET_STARTUP_HOOKS CORECLR_PROFILER* PHPRC PHP_INI_SCAN_DIR LUA_INIT* LUA_PATH* LUA_CPATH*",
    ),
    ("makes git run other programs", "GIT_SSH GIT_SSH_COMMAND GIT_EXEC_PATH GIT_ASKPASS GIT_CONFIG_*"),
    ("is one of Tenure's own variables", "TENURE_*"),
];

/// Says what the variable does, if it is reserved.
pub(super) fn find_effect(name: &str) -> Option<&'static str> {
    let is_match = |pattern: &str| pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start));
    RESERVED.iter().find(|(_, patterns)| patterns.split(' ').any(is_match)).map(|(effect, _)| *effect)
}

#[cfg(test)]
mod tests {
    use super::find_effect;

    #[test]
    fn hooks_are_reserved_and_ordinary_settings_are_not() {
        for name in "PATH HOME LD_PRELOAD DYLD_INSERT_LIBRARIES BASH_ENV NODE_OPTIONS TENURE_ENDPOINTS".split(' ') {
            assert!(find_effect(name).is_some(), "{name}");
        }
        for name in "JAVA_OPTS DATABASE_URL ENV USER LD_SDK_KEY DATA_PATH PATHS NODE_ENV TZ http_proxy path".split(' ')
        {
            assert_eq!(find_effect(name), None, "{name}");
        }
    }
}
