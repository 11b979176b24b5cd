//! No wake-up is lost, with our reactor or with smol's. A test that would hang fails after a minute.

use std::cell::RefCell;
use std::future::poll_fn;
use std::os::unix::net::UnixStream;

use smol::future::{poll_once, zip};
use smol::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

const MOMENT: Duration = Duration::from_millis(5);

async fn in_time(test: impl Future<Output = ()>) {
    // This is polled first, so that its own wake-up cannot stand in for a lost one.
    let late = async {
        smol::Timer::after(Duration::from_secs(60)).await;
        panic!("a wake-up was lost");
    };
    late.or(test).await;
}

fn with_each_reactor(test: impl AsyncFn()) {
    let executor = LocalExecutor::new();
    run(&executor, in_time(executor.spawn(test())));
    smol::block_on(in_time(test()));
}

fn pair() -> [Socket<UnixStream>; 2] {
    <[_; 2]>::from(smol::net::unix::UnixStream::pair().unwrap()).map(Socket::adopt)
}

#[test]
fn more_bytes_than_the_kernel_buffers_arrive_whole() {
    with_each_reactor(async || {
        let [mut writer, mut reader] = pair();
        let (sent, mut received) = (b"0123456".repeat(300_000), Vec::new());
        let write = async { writer.write_all(&sent).await.and(writer.close().await) };
        let (written, read) = zip(write, reader.read_to_end(&mut received)).await;
        assert!(written.is_ok() && read.is_ok() && received == sent);
    });
}

#[test]
fn end_is_seen_when_it_comes_in_one_event_with_the_last_bytes() {
    with_each_reactor(async || {
        let [writer, reader] = pair();
        assert!(poll_once(reader.receive(4)).await.is_none());
        writer.send(b"goodbye").await.unwrap();
        drop(writer);
        for expected in ["good", "bye", "", ""] {
            assert_eq!(reader.receive(4).await.unwrap(), expected.as_bytes());
        }
    });
}

#[test]
fn timer_that_another_task_moves_wakes_the_one_that_waits() {
    with_each_reactor(async || {
        for timer in [Timer::after(Duration::from_secs(3600)), Timer::never()] {
            let (timer, begun) = (RefCell::new(timer), now());
            let expired = poll_fn(|context| timer.borrow_mut().poll(context));
            zip(expired, async { timer.borrow_mut().set_after(MOMENT) }).await;
            assert!(now() >= begun + MOMENT);
        }
    });
}

#[test]
fn other_thread_ends_the_wait_each_time() {
    block_on(in_time(async {
        for _ in 0..3 {
            // The timer of our own ends a wait that nobody has interrupted.
            let late = async {
                Timer::after(Duration::from_secs(30)).await;
                None
            };
            assert!(late.or(async { Some(smol::Timer::after(MOMENT).await) }).await.is_some());
        }
    }));
}

#[test]
fn task_that_never_waits_does_not_starve_the_others() {
    let (executor, end) = (LocalExecutor::new(), now() + Duration::from_secs(60));
    let busy = executor.spawn(async move {
        while now() < end {
            yield_now().await;
        }
    });
    run(&executor, executor.spawn(Timer::after(MOMENT)));
    assert!(!busy.is_finished());
}

#[test]
fn nested_call_leaves_the_outer_one_its_wake_up() {
    block_on(in_time(async {
        zip(Timer::after(MOMENT), async { block_on(Timer::after(2 * MOMENT)) }).await;
    }));
}
