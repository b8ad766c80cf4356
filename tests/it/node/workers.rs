//! `TOKIO_WORKER_THREADS` sets the number of worker threads.

use tenure_test_support::node::{Node, TempDataDir};

/// Counts the workers, the main thread, and the few threads that run blocking work. They all have the same name.
fn count_runtime_threads(node: &Node) -> usize {
    let threads = std::fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap().flatten();
    threads
        .filter(|thread| std::fs::read_to_string(thread.path().join("comm")).is_ok_and(|name| name == "tenure\n"))
        .count()
}

#[tokio::test]
async fn variable_sets_the_number_of_workers_and_a_bad_value_is_ignored() {
    let start =
        async |count| Node::start_in_shell(&TempDataDir::new(), &format!("TOKIO_WORKER_THREADS={count} exec")).await;
    let has_warned = |node: &Node| node.log().iter().any(|line| line.contains("TOKIO_WORKER_THREADS"));
    let (few, many) = (start("1").await, start("300").await);
    assert!(count_runtime_threads(&few) < 30 && count_runtime_threads(&many) > 300);
    assert!(!has_warned(&few) && !has_warned(&many));
    for bad in ["0", "many", "100000"] {
        assert!(has_warned(&start(bad).await), "{bad}");
    }
}
