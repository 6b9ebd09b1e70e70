//! Runs a port on threads of its own, so that thousands of its connections never queue ahead of samples and alarms.

use std::io;

use tokio::{
    net::TcpListener,
    runtime::{Builder, Runtime},
};

/// A port's runtime. It stops without blocking when dropped, which a plain runtime cannot do inside a task.
#[derive(Debug)]
pub struct PortRuntime(Option<Runtime>);

impl PortRuntime {
    /// Starts the threads, and moves the listener to them.
    ///
    /// # Errors
    /// If the operating system refuses the threads or their file descriptors.
    pub fn start(name: &str, threads: usize, listener: TcpListener) -> io::Result<(Self, TcpListener)> {
        Self::build(Builder::new_multi_thread().worker_threads(threads).thread_name(name), listener)
    }

    pub(crate) fn build(builder: &mut Builder, listener: TcpListener) -> io::Result<(Self, TcpListener)> {
        let runtime = builder.enable_all().build()?;
        let (handle, runtime) = (runtime.handle().clone(), Self(Some(runtime)));
        let _entered = handle.enter();
        Ok((runtime, TcpListener::from_std(listener.into_std()?)?))
    }

    /// Runs the port's task until it ends or panics. Dropping the future stops all of the port's tasks.
    pub async fn run(self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(runtime) = &self.0 {
            runtime.spawn(task).await.ok();
        }
    }
}

impl Drop for PortRuntime {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, time::Duration};

    use super::*;

    #[tokio::test]
    async fn busy_port_blocks_no_other_task() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (runtime, _listener) = PortRuntime::start("test", 1, listener).unwrap();
        let (sender, receiver) = mpsc::channel();
        let (started, has_started) = tokio::sync::oneshot::channel();
        let busy = runtime.run(async move {
            started.send(()).unwrap();
            receiver.recv_timeout(Duration::from_secs(60)).unwrap();
        });
        let other = async { has_started.await.map(|()| sender.send(())) };
        assert_eq!(tokio::join!(busy, other).1, Ok(Ok(())));
    }
}
