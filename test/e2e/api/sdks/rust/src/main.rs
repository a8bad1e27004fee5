//! One session with the client that openapi-generator generates.

use std::{collections::HashMap, env, error::Error, time::Duration};

use skep::apis::{
    configuration::Configuration, network_api::network_create, secret_api::*, service_api::*,
    stack_api::*, swarm_api::swarm_init, task_api::task_list,
};
use skep::models::*;
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_millis(100);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let skep = Configuration {
        base_path: env::var("SKEP_URL")?,
        ..Configuration::default()
    };

    let swarm = SwarmInitRequest {
        listen_addr: Some("127.0.0.1:0".into()),
        advertise_addr: Some("127.0.0.1".into()),
        ..Default::default()
    };
    swarm_init(&skep, swarm).await?;

    let password = SecretSpec {
        name: Some("password".into()),
        data: Some(b"hunter2".into()),
        ..Default::default()
    };
    let secret = secret_create(&skep, password).await?.id;

    let backend = NetworkCreateRequest {
        name: Some("backend".into()),
        driver: Some("overlay".into()),
        ..Default::default()
    };
    let network = network_create(&skep, backend).await?.id;

    let file = SecretReferenceFileTarget {
        name: Some("password".into()),
        uid: Some("0".into()),
        gid: Some("0".into()),
        mode: Some(0o444),
    };
    let container = ContainerSpec {
        image: Some("busybox".into()),
        labels: Some(HashMap::from([(
            "skep.sim.log".into(),
            "hello@50ms".into(),
        )])),
        secrets: Some(vec![SecretReference {
            secret_id: Some(secret.clone()),
            secret_name: Some("password".into()),
            file: Some(Box::new(file)),
        }]),
        ..Default::default()
    };
    let task = TaskSpec {
        container_spec: Some(Box::new(container)),
        networks: Some(vec![NetworkAttachmentConfig {
            target: Some(network),
            ..Default::default()
        }]),
        ..Default::default()
    };
    let web = ServiceSpec {
        name: Some("web".into()),
        task_template: Some(Box::new(task)),
        ..Default::default()
    };
    let id = service_create(&skep, web, None).await?.id;

    let service = service_inspect(&skep, &id, None).await?;
    let version = service.version.index;
    let replicated = ReplicatedService { replicas: Some(3) };
    let spec = ServiceSpec {
        mode: Some(Box::new(ServiceMode {
            replicated: Some(Box::new(replicated)),
            ..Default::default()
        })),
        ..*service.spec
    };
    service_update(&skep, version, &id, spec.clone(), None, None, None).await?;
    match service_update(&skep, version, &id, spec, None, None, None).await {
        Err(skep::apis::Error::ResponseError(refusal)) => {
            assert!(
                refusal.content.contains("update out of sequence"),
                "{}",
                refusal.content
            )
        }
        other => panic!("a stale update was not refused: {other:?}"),
    }

    let filters = r#"{"service": ["web"], "desired-state": ["running"]}"#;
    let is_running = |task: &Task| task.status.state == TaskState::Running;
    while task_list(&skep, Some(filters))
        .await?
        .iter()
        .filter(|task| is_running(task))
        .count()
        != 3
    {
        sleep(PAUSE).await;
    }

    loop {
        let logs = service_logs(
            &skep,
            &id,
            None,
            None,
            Some(true),
            None,
            None,
            None,
            None,
            None,
            Some("1"),
        );
        if logs.await?.text().await?.contains("hello") {
            break;
        }
        sleep(PAUSE).await;
    }

    service_delete(&skep, &id).await?;
    secret_delete(&skep, &secret).await?;
    assert!(service_list(&skep, None, None).await?.is_empty());

    let wait = Some(true);
    let deploy = |labels| {
        let web = ComposeService {
            image: Some("busybox".into()),
            labels,
            ..Default::default()
        };
        let model = ComposeModel::new(HashMap::from([("web".into(), web)]));
        stack_deploy(
            &skep, "shop", model, None, None, None, None, None, None, wait, None, None, None,
        )
    };
    assert_eq!(deploy(None).await?.status, DeploymentStatus::Converged);

    let crash = HashMap::from([("skep.sim.exit".into(), "7@100ms".into())]);
    let bad = deploy(Some(crash)).await?;
    assert_eq!(bad.status, DeploymentStatus::Failed);
    assert_eq!(bad.cause.and_then(|cause| cause.exit_code), Some(7));

    let from = bad.deployment_id;
    let to = bad.rollback_to.ok_or("no deployment has worked")?;
    let back = stack_rollback(
        &skep, &from, &to, "shop", None, None, None, None, wait, None, None, None,
    );
    assert_eq!(back.await?.status, DeploymentStatus::Converged);
    Ok(())
}
