//! Lists in the form that Spring binds. `.ci/run spring` checks that form with Spring itself.

use crate::cli::configuration::{run, start_shop, write_file};

#[test]
fn list_is_split_only_on_request_and_is_replaced_as_a_whole() {
    let (_node, shell) = start_shop();
    write_file(&shell, "base.yaml", "hosts: [a, b]\nnone: []\nroutes: [{to: [1.10]}]\ntext: '[1]'\n");
    run(&shell, "apply base.yaml --prefix app/ --yes", 0);
    assert!(run(&shell, "get --prefix app/ -o properties", 0).starts_with("hosts=[\"a\",\"b\"]\n"));
    let indexed = "hosts[0]=a\nhosts[1]=b\nnone=\nroutes[0].to[0]=1.10\ntext=[1]\n";
    assert_eq!(run(&shell, "get --prefix app/ -o properties --indexed-lists", 0), indexed);
    run(&shell, "get --prefix app/ --indexed-lists", 2);

    shell.put("prod/hosts", r#"["c"]"#);
    let line = "run --prefix app/ --prefix prod/ --indexed-lists -- env | grep -E '^(HOSTS|ROUTES)' | sort";
    assert_eq!(run(&shell, line, 0), "HOSTS_0=c\nROUTES_0_TO_0=1.10\n");
}
