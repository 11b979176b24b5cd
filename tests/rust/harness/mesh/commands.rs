//! Runs the program in the directories of a mesh.

use std::process::{Command, Output, Stdio};
use std::rc::Rc;

use hypernode_node::http::client;
use serde_json::Value;
use smol::LocalExecutor;
use smol::future::FutureExt;

use super::Mesh;
use crate::harness::folder::open_log;
use crate::harness::process::{NodeProcess, json};

impl Mesh {
    /// Gives a command to a node that runs in virtual time. Time stands still meanwhile, so the
    /// command must not wait for a block or a seal.
    pub fn on(&mut self, node: usize, arguments: &[&str]) -> Output {
        let mut command = self.command(node, arguments);
        self.serve(node, move || command.output().unwrap())
    }

    /// Lets a node answer on its socket while `client` runs on another thread.
    pub fn serve<T: Send + 'static>(
        &mut self,
        node: usize,
        client: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let (executor, socket) = (Rc::new(LocalExecutor::new()), self.dir(node).join("api.sock"));
        let api = self.nodes[&node].serve(&executor, &socket, self.now_at(node)).unwrap();
        let submissions = self.nodes[&node].submissions.clone();
        let output = smol::unblock(client);
        let answering = async {
            loop {
                let submission = submissions.recv().await.unwrap();
                submission.answer.try_send(self.request(node, submission.request)).unwrap();
            }
        };
        smol::block_on(executor.run(async {
            let output = output.or(answering).await;
            api.stop().await;
            output
        }))
    }

    /// Like [`Mesh::on`], with `--json`.
    pub fn ask(&mut self, node: usize, arguments: &[&str]) -> Value {
        json(&self.on(node, &[arguments, &["--json"]].concat()))
    }

    /// Runs all nodes until `status` gives this reason for a node's health, and returns that.
    #[track_caller]
    pub fn pass_until_reason(&mut self, node: usize, code: &str) -> Value {
        let mut found = None;
        self.pass_until(code, |mesh| {
            let status = mesh.ask(node, &["status"]);
            found =
                status["reasons"].as_array().unwrap().iter().find(|it| it["code"] == code).cloned();
            found.is_some()
        });
        found.unwrap()
    }

    /// Builds a command that runs in a node's directory.
    pub fn command(&self, node: usize, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_hypernode"));
        command.current_dir(self.dir(node)).args(arguments).stdin(Stdio::null());
        if arguments[0] != "verify" {
            command.args(["--config", "hypernode.toml"]);
        }
        command
    }

    /// Runs a command on a node's files, or against its process.
    pub fn run(&self, node: usize, arguments: &[&str]) -> Output {
        self.command(node, arguments).output().unwrap()
    }

    /// Starts a node as a process.
    pub fn start(&self, node: usize, environment: &[(&str, &str)]) -> NodeProcess {
        let log = open_log(&self.dir(node).join("log"));
        let mut command = self.command(node, &["run"]);
        command.env("HYPERNODE_LIVES_WITH", std::process::id().to_string());
        NodeProcess(command.envs(environment.iter().copied()).stderr(log).spawn().unwrap())
    }

    /// Sends a GET request to a node's process, and returns the status and the body.
    pub fn get(&self, node: usize, path: &str) -> Option<(u16, Value)> {
        let answer = client::get(&self.dir(node).join("api.sock"), path).ok()?;
        Some((answer.status, serde_json::from_slice(&answer.body).ok()?))
    }
}
