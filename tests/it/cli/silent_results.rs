//! Commands that succeed with something else than was meant must say so.

use super::configuration::{start_shop, write_file};
use super::delivery::WAIT_FOR;

#[test]
fn empty_arguments_get_a_warning() {
    let (_node, shell) = start_shop();
    let script = r#"
        warns() { word=$1; shift; $TENURE "$@" </dev/null 2>&1 | grep -q "^warning: .*$word"; }
        warns empty put a && warns empty put a -march=native && ! warns empty put a '' || exit 1
        echo piped | $TENURE put a 2>said; [ ! -s said ] && [ "$($TENURE get a)" = piped ] || exit 2
        warns default --ns '' get a && ! warns default --ns '' member ls || exit 3"#;
    shell.run_script(script).assert_success();
}

#[test]
fn watch_names_what_a_restore_has_removed() {
    let (_node, shell) = start_shop();
    let script = r#"
        $TENURE snapshot save saved; $TENURE put shop/extra 1
        $TENURE watch --prefix shop/ --initial >events & trap "kill $!" EXIT
        wait_for shop/extra events
        $TENURE snapshot restore saved --confirm tenure
        wait_for 'delete shop/extra (reset)' events
        [ "$(grep -c delete events)" = 1 ]"#;
    shell.run_script(&format!("{WAIT_FOR}{script}")).assert_success();
}

#[test]
fn template_gets_the_values_as_they_were_written() {
    let (_node, shell) = start_shop();
    write_file(&shell, "a.env", "PYTHON=\"3.10\"\nPORT=\"80\"\nACCOUNT=40817810099910004312\n");
    let source = "{% set c = config('app/') %}{{ c.PYTHON }} {{ c.PORT + 1 }} {{ c.ACCOUNT }} {{ c['b.yaml'].tls }}";
    write_file(&shell, "t", source);
    let script = r#"
        mkdir dir; echo 'tls: true' >dir/b.yaml; $TENURE apply a.env dir --prefix app/ --yes
        [ "$($TENURE render t --to /dev/stdout --once | cat)" = '3.10 81 40817810099910004312 true' ] || exit 1
        echo before >log; $TENURE render t --to /dev/stdout --once >>log; [ "$(wc -w <log)" -eq 5 ] || exit 3
        sleep 1000 & printf '%s\n/var/lib/postgresql\n' $! >pid
        $TENURE render t --to out --once --signal TERM --pid-file pid || exit 2
        wait $!; [ $? = 143 ]"#;
    shell.run_script(script).assert_success();
}
