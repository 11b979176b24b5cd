//! Each test runs inside the event loop and outside of it.

use std::net::TcpStream;

use smol::future::{FutureExt, poll_once, yield_now, zip};
use smol::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

/// Fails the test if it hangs. The time-out is smol's, so it does not depend on what is tested.
fn in_both_loops(test: impl AsyncFn()) {
    let bounded = || {
        let hangs = async {
            smol::Timer::after(Duration::from_secs(30)).await;
            panic!("nobody has woken the test");
        };
        hangs.or(test())
    };
    block_on(bounded());
    smol::block_on(bounded());
}

async fn connected_pair() -> (Socket<TcpStream>, Socket<TcpStream>) {
    let listener = smol::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let one = smol::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (one.into(), listener.accept().await.unwrap().0.into())
}

#[test]
fn writer_waits_for_its_reader_and_all_bytes_arrive() {
    in_both_loops(async || {
        let (mut one, mut other) = connected_pair().await;
        rustix::net::sockopt::set_socket_send_buffer_size(&one, 64 << 10).unwrap();
        let (sent, mut received): (Vec<u8>, _) = ((0..251).cycle().take(4 << 20).collect(), vec![]);
        let write = async {
            one.write_all(&sent).await.unwrap();
            one.close().await.unwrap();
        };
        zip(write, other.read_to_end(&mut received)).await.1.unwrap();
        assert!(received == sent);
    });
}

#[test]
fn end_that_arrives_with_the_last_bytes_is_read() {
    in_both_loops(async || {
        let ((mut one, mut other), mut buffer) = (connected_pair().await, [0; 16]);
        assert!(poll_once(other.read(&mut buffer)).await.is_none());
        one.write_all(b"last").await.unwrap();
        drop(one);
        assert_eq!(other.read(&mut buffer).await.unwrap(), 4);
        assert_eq!(other.read(&mut buffer).await.unwrap(), 0);
    });
}

#[test]
fn timers_expire_in_order_and_never_early() {
    in_both_loops(async || {
        let (begun, time) = (now(), Duration::from_millis(20));
        let never = async {
            Timer::after(Duration::MAX).await;
            panic!("it is early");
        };
        never.or(Timer::after(time)).await;
        assert!(now() >= begun + time);
        assert!(EventLoop::current().is_none_or(|it| it.waiters().timers.is_empty()));
    });
}

#[test]
fn busy_task_keeps_no_socket_waiting() {
    in_both_loops(async || {
        let ((mut one, mut other), mut buffer) = (connected_pair().await, [0; 16]);
        let busy = async {
            one.write_all(b"x").await.unwrap();
            loop {
                yield_now().await;
            }
        };
        assert_eq!(other.read(&mut buffer).or(busy).await.unwrap(), 1);
    });
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the test is about another thread")]
fn no_wake_up_from_another_thread_is_lost() {
    in_both_loops(async || {
        let ((ask, asked), (answer, answered)) =
            (smol::channel::bounded(1), smol::channel::bounded(1));
        std::thread::spawn(move || {
            while let Ok(number) = asked.recv_blocking() {
                answer.send_blocking(number).unwrap();
            }
        });
        for number in 0..1_000 {
            ask.send(number).await.unwrap();
            assert_eq!(answered.recv().await, Ok(number));
        }
    });
}
