//! What the API knows of its node.

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::contract::event::{Answer, Request};
use smol::channel::Sender;

use crate::shell::engine::Engine;
use crate::shell::host::clock::SystemClock;
use crate::shell::net::connection_limits::Refused;

/// What a client wants of the core, and where the answer goes. Dropped without an answer, the storage has failed.
pub struct Submission {
    pub request: Request,
    pub answer: Sender<Answer>,
}

/// What the API reads, and where it sends what it cannot read.
#[derive(Clone)]
pub struct ApiContext {
    pub engine: Rc<RefCell<Engine>>,
    pub clock: Rc<SystemClock>,
    pub refused: Refused,
    pub submissions: Sender<Submission>,
}
