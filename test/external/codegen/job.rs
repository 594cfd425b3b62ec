//! Runs one job with the generated Rust client. run.mjs checks the output.
use openapi::apis::{configuration::Configuration, default_api as api, Error};
use openapi::models::{NewGroup, NewLog, NewRecord, Settlement};
use serde_json::json;

const LOG: &str = "rust";

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn main() -> Outcome {
    let config = Configuration { base_path: std::env::args().nth(1).unwrap(), ..Default::default() };
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(run(&config))
}

fn text_of(value: impl serde::Serialize) -> String {
    json!(value).as_str().unwrap().to_owned()
}

async fn run(config: &Configuration) -> Outcome {
    let log = NewLog { budget_bytes: Some(8 << 30), replication: Some(1), ..NewLog::new() };
    println!("budget {}", api::create_log(config, LOG, Some(log)).await?.budget_bytes);
    let group = NewGroup { results_ms: Some(600_000), from: Some(Some(json!("earliest"))), ..NewGroup::new() };
    api::create_group(config, LOG, "workers", None, Some(group)).await?;
    let text = NewRecord {
        key: Some(Some(json!("ada"))),
        headers: Some([("task".into(), "brew".into())].into()),
        ..NewRecord::new(Some(json!("tea")))
    };
    let binary = NewRecord::new(Some(json!({ "base64": "/w==" })));
    let append = |records, after| {
        api::append_records(
            config, LOG, records, None, None, None, None, None, after, None, None, None, None, None, None,
            None, None,
        )
    };
    println!("appended {}", json!(append(vec![text.clone(), binary], None).await?.base_offset));
    println!("scheduled {}", json!(append(vec![text], Some("1h")).await?.count));
    api::describe_job(config, LOG, "workers", 0, None, None, None).await?;

    let mut claimed = api::claim_records(config, LOG, "workers", None, Some("30s"), None, None, None).await?;
    let job = claimed.records.remove(0);
    let header: Vec<_> = job.headers.unwrap()[0].iter().map(text_of).collect();
    println!("claimed {} {} {}", text_of(job.value), text_of(job.key), header.join("="));
    let done = Settlement { result: Some(Some(json!("served"))), ..Settlement::new(job.token) };
    let settled = api::settle_records(config, LOG, "workers", vec![done], None).await?;
    println!("settled {}", text_of(settled.outcomes.unwrap()[0]));
    let status = api::describe_job(config, LOG, "workers", job.offset, None, None, None).await?;
    println!("job {} {}", text_of(status.outcome), text_of(status.result));
    let page = api::read_records(config, LOG, None, None, None, None, None, None, None, None).await?;
    println!("binary {}", text_of(&json!(page.records[1].value)["base64"]));

    if let Err(Error::ResponseError(response)) = api::describe_log(config, "missing", None).await {
        println!("error {}", response.status.as_u16());
    }
    Ok(())
}
