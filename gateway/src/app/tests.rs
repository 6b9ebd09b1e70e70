//! How a gateway ends.

use host::exit::Exit;

use super::*;

fn config_in(parent: &Path) -> Config {
    let mut config = Config::new("D001".parse().unwrap(), parent.join("gateway-D001"));
    config.listen.set_port(0);
    config.wearable_listen.set_port(0);
    config
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_fails_and_names_a_task_that_ends_or_panics() {
    let parent = tempfile::tempdir().unwrap();
    let config = config_in(parent.path());
    let parts: [(_, Boxed<'static, ()>); 2] = [
        ("a task that ends", Box::pin(async {})),
        ("a task that panics", Box::pin(async { panic!("deliberate test panic") })),
    ];
    for (name, part) in parts {
        let mut gateway = Gateway::start(&config, Clock::start()).await.unwrap();
        let failed = gateway.failed();
        gateway.spawn_essential(name, part);
        let stop = failed.await;
        assert_eq!(ExitError::exit_of(&stop), Exit::Failed);
        assert!(stop.to_string().starts_with(&format!("{name} stopped unexpectedly")), "{stop}");
        gateway.stop().await;
    }
}

#[tokio::test]
async fn dropped_gateway_closes_its_database_while_other_handles_remain() {
    let parent = tempfile::tempdir().unwrap();
    let gateway = Gateway::start(&config_in(parent.path()), Clock::start()).await.unwrap();
    let store = gateway.store.clone();
    drop(gateway);
    assert!(matches!(store.read(|_| Ok(())).await, Err(gateway_store::StoreError::Closed)));
}
