//! The commands, for the release that the enclosing module calls `slate`.

use std::collections::BTreeMap;
use std::sync::Arc;

use object_store::ObjectStore;
use serde_json::{Value, json};

use super::slate::Db;
use super::slate::admin::{Admin, CloneSourceSpec};
use super::slate::config::{FlushOptions, FlushType, Settings};
use crate::{Command, Result, key, value};

/// Runs a command on the open database, or opens one.
pub async fn run(
    open: &mut Option<Db>,
    store: &Arc<dyn ObjectStore>,
    command: Command,
) -> Result<Value> {
    let db = open.as_ref().ok_or("no database is open");
    match command {
        Command::Open { path, changes } => {
            let builder = Db::builder(path, store.clone()).with_settings(settings(changes)?);
            *open = Some(builder.build().await?);
        }
        Command::Put {
            from,
            to,
            generation,
            size,
        } => {
            for key in (from..to).map(key) {
                let value = value(key.as_bytes(), generation, size);
                db?.put(key, value).await?;
            }
            db?.flush().await?;
        }
        Command::Flush => {
            let flush_type = FlushType::MemTable;
            db?.flush_with_options(FlushOptions { flush_type }).await?;
        }
        Command::Scan { generation, size } => return scan(db?, generation, size).await,
        Command::Shutdown => db?.close().await?,
        Command::Clone { path, parents } => {
            let parent = parents.into_keys().next().ok_or("no parent is named")?;
            let admin = Admin::builder(path, store.clone()).build();
            let clone = admin.create_clone_builder_from_source(CloneSourceSpec::new(parent));
            clone.build().await?;
        }
        Command::LocalReads => return Err("only the store knows that".into()),
    }
    Ok(json!({}))
}

fn settings(changes: BTreeMap<String, Value>) -> Result<Settings> {
    let mut settings = serde_json::to_value(Settings::default())?;
    for (name, setting) in changes {
        *name
            .split('.')
            .fold(&mut settings, |at, part| &mut at[part]) = setting;
    }
    Ok(serde_json::from_value(settings)?)
}

/// Answers with the number of rows, and the positions of those that are wrong.
async fn scan(db: &Db, generation: u64, size: usize) -> Result<Value> {
    let mut rows = db.scan(..).await?;
    let (mut count, mut bad) = (0, Vec::new());
    while let Some(row) = rows.next().await? {
        if row.value != value(&row.key, generation, size) {
            bad.push(count);
        }
        count += 1;
    }
    Ok(json!({ "count": count, "bad": bad }))
}
