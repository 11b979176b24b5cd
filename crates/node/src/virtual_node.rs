//! A node's engine and API without the driver. The caller sets the time and carries the messages,
//! so a test can give real commands to a whole network that never waits for a clock.
//!
//! May import: `host`, `disk`, `net`, `engine`, `api_types`, `http`.

use std::cell::{RefCell, RefMut};
use std::path::Path;
use std::rc::Rc;

use hypernode_core::contract::event::{Input, Output};
use hypernode_core::types::clock::Now;
use hypernode_core::types::hash::Hash;
use smol::LocalExecutor;
use smol::channel::Receiver;

use crate::api_types::HealthEvent;
use crate::disk::lmdb::StoreError;
use crate::engine::{CoreError, Engine, EngineError, EngineParts};
use crate::host::clock::SystemClock;
use crate::http::api::health_stream::present_event;
use crate::http::api::{self, Api, ApiContext, ApiState, SocketError, Submission};
use crate::net::connection_limits::FailedConnections;

/// A node with a real database and sign state, in virtual time.
pub struct VirtualNode {
    service: Rc<ApiState>,
    /// The requests of the API's clients. The caller passes them to the core, and answers them.
    pub submissions: Receiver<Submission>,
}

impl VirtualNode {
    /// Opens a node. With the same `seed` and the same inputs, its core makes the same choices.
    pub fn open(
        parts: EngineParts,
        data_dir: &Path,
        now: Now,
        seed: Hash,
    ) -> Result<Self, EngineError> {
        let engine = Rc::new(RefCell::new(Engine::open_with(parts, now, seed, None)?));
        let clock = Rc::new(SystemClock::start());
        clock.set_virtual_time(now);
        let (sender, submissions) = smol::channel::bounded(1);
        let context = ApiContext {
            engine,
            clock,
            refused: FailedConnections::default(),
            submissions: sender,
        };
        Ok(VirtualNode { service: Rc::new(ApiState::new(context, Some(data_dir))), submissions })
    }

    /// Borrows the engine, which the API shares.
    pub fn engine(&self) -> RefMut<'_, Engine> {
        self.service.handle.engine_mut()
    }

    /// Passes an input to the core, and returns its outputs for peers and clients.
    pub fn step(&self, now: Now, input: Input) -> Result<Vec<Output>, CoreError> {
        let mut received = None;
        if let Input::Received { peer, message, .. } = &input {
            received = Some((*peer, Rc::clone(message)));
        }
        let mut engine = self.engine();
        let outcome = engine.step(now, input, Vec::new());
        let node = engine.node().map_err(CoreError::clone)?;

        let mut watched = self.service.handle.settings.watched.borrow_mut();
        if let Some((peer, message)) = received {
            watched.on_message(node, peer, &message);
        }
        watched.save(node, now.mono);
        Ok(outcome.outward)
    }

    /// What the stream of health would say now.
    pub fn health_event(&self, now: Now) -> HealthEvent {
        self.service.handle.context.clock.set_virtual_time(now);
        let (event, ..) = present_event(&self.service, now);
        event
    }

    /// Answers on a socket until the result is stopped. For the API, the time stays at `now`.
    pub fn serve(
        &self,
        executor: &Rc<LocalExecutor<'static>>,
        socket: &Path,
        now: Now,
    ) -> Result<Api, SocketError> {
        self.service.handle.context.clock.set_virtual_time(now);
        self.service.after_input(now.mono);
        Ok(Api::start_with(executor, api::bind(socket)?, socket, Rc::clone(&self.service)))
    }

    /// Closes the database cleanly. The API must have been stopped.
    pub fn close(self) -> Result<(), StoreError> {
        let engine = Rc::clone(&self.service.handle.context.engine);
        drop(self);
        Rc::into_inner(engine).expect("no API is running").into_inner().close()
    }
}
