//! The clients of a run that checks recovery. They write and read through each member.

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::contract::event::{Answer, Output, Request, WriteRequest};

use crate::world::World;

/// How far each member has come with serving a write, and then a fresh read.
pub(super) struct Clients(Rc<RefCell<Vec<Progress>>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    MustWrite,
    /// The record with this number is accepted, and not final yet.
    Writing(u64),
    MustRead,
    Reading,
    Served,
}

impl Clients {
    /// Gives each member a new client, which takes the world's event observer.
    pub(super) fn new(world: &mut World) -> Clients {
        let progress = Rc::new(RefCell::new(vec![Progress::MustWrite; world.hosts.len()]));
        let shared = progress.clone();
        world.event_observer = Some(Box::new(move |event| {
            for output in event.outputs {
                if let Output::Reply { answer: Answer::Fresh(height), .. } = output {
                    shared.borrow_mut()[event.host] =
                        if height.is_some() { Progress::Served } else { Progress::MustRead };
                }
            }
        }));
        Clients(progress)
    }

    pub(super) fn progress(&self, host: usize) -> Progress {
        self.0.borrow()[host]
    }

    fn set_progress(&self, host: usize, progress: Progress) {
        self.0.borrow_mut()[host] = progress;
    }

    /// Lets each client take its next step. Returns whether all are served.
    pub(super) fn advance(&self, world: &mut World) -> bool {
        for host in 0..world.hosts.len() {
            self.advance_one(world, host);
        }
        self.0.borrow().iter().all(|progress| *progress == Progress::Served)
    }

    fn advance_one(&self, world: &mut World, host: usize) {
        let Some(node) = world.hosts[host].node() else { return };
        match self.progress(host) {
            Progress::MustWrite => {
                let content = format!("host {host} at {}", world.now);
                let write =
                    WriteRequest { topic: "sim".to_owned(), content, number: None, key: None };
                let answer = world.request_blocking(host, Request::Write(Box::new(write)));
                if let Some(Answer::Written(Ok(number))) = answer {
                    self.set_progress(host, Progress::Writing(number));
                }
            }
            Progress::Writing(number)
                if !node.is_sealed_record(&world.hosts[host].disk, number) => {}
            Progress::Writing(_) | Progress::MustRead => {
                self.set_progress(host, Progress::Reading);
                world.send_request(host, world.round().unwrap_or_default(), Request::Fresh);
            }
            Progress::Reading | Progress::Served => {}
        }
    }
}
