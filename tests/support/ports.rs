//! Ports for servers that must know their address before they start, or keep it across restarts. It must not know the
//! servers.
//!
//! A port found by binding port 0 is not safe for that: while the server is down, the kernel may give it to any other
//! socket. These ports are below the kernel's range, and no two test processes hand out the same one.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::Mutex;

const PORTS: Range<u16> = 12_000..20_000;
const BLOCK_SIZE: u16 = 100;

/// Consecutive ports that belong to this process because it listens on the first of them.
struct Block {
    _reservation: TcpListener,
    unused: Range<u16>,
}

fn bind(port: u16) -> Option<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()
}

fn reserve_block() -> Block {
    let reserve = |first| Some(Block { _reservation: bind(first)?, unused: first + 1..first + BLOCK_SIZE });
    PORTS.step_by(BLOCK_SIZE.into()).find_map(reserve).expect("a free block of ports")
}

/// A port that nothing listens on, and that no other test will get.
pub fn free_port() -> u16 {
    static BLOCKS: Mutex<Vec<Block>> = Mutex::new(Vec::new());
    // Probing with `bind` would race: a child that another thread forks holds the probe open until it calls exec.
    let is_free = |port: &u16| std::net::TcpStream::connect((Ipv4Addr::LOCALHOST, *port)).is_err();
    let mut blocks = BLOCKS.lock().unwrap();
    loop {
        if let Some(port) = blocks.last_mut().and_then(|block| block.unused.find(is_free)) {
            return port;
        }
        blocks.push(reserve_block());
    }
}
