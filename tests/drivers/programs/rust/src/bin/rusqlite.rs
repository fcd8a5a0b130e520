//! Usage: rusqlite PATH. tests/drivers/scenario.py describes the commands.
use rusqlite::{Connection, Error, Result, TransactionBehavior};
use std::time::Duration;

const INSERT: &str = "INSERT INTO t(tag) VALUES(?)";

fn add(db: &mut Connection, tag: &str) -> Result<String> {
    let tx = db.transaction()?;
    let count: i64 = tx.query_row("SELECT count(*) FROM t", [], |row| row.get(0))?;
    tx.execute("INSERT INTO t(tag, seen) VALUES(?, ?)", (tag, count))?;
    tx.commit()?;
    Ok(tag.into())
}

fn order(db: &mut Connection, tag: &str) -> Result<String> {
    let tx = db.transaction()?;
    tx.execute(INSERT, [tag])?;
    if !std::fs::read(tag).unwrap().is_empty() {
        return Err(Error::ToSqlConversionFailure("rejected".into()));
    }
    tx.execute(INSERT, [tag])?;
    tx.commit()?;
    Ok(tag.into())
}

fn returning(db: &Connection, tag: &str) -> Result<String> {
    let mut insert = db.prepare(&format!("{INSERT} RETURNING id"))?;
    let id: i64 = if std::env::var("FETCH").is_ok_and(|way| way == "all") {
        insert.query_one([tag], |row| row.get(0))?
    } else {
        insert.query_row([tag], |row| row.get(0))?
    };
    Ok(format!("{tag} {id}"))
}

/// Answers `open`, waits for `drain`, and returns the answer to that.
fn scan(db: &Connection, sql: &str, input: &mut impl Iterator) -> Result<String> {
    let mut statement = db.prepare(sql)?;
    let mut rows = statement.query([])?;
    println!("ok {}", rows.next()?.is_some());
    input.next();
    let mut count = 1;
    while rows.next()?.is_some() {
        count += 1;
    }
    Ok(count.to_string())
}

fn main() -> Result<()> {
    let mut path = std::env::args().nth(1).unwrap();
    if let Ok(extension) = std::env::var("EXTENSION") {
        let loader = Connection::open_in_memory()?;
        unsafe {
            loader.load_extension_enable()?;
            loader.load_extension(extension.as_str(), None::<&str>)?;
        }
        path = format!("file:{path}?vfs=marmot");
    }
    let mut db = Connection::open(path)?;
    db.busy_timeout(Duration::from_secs(30))?;
    db.set_transaction_behavior(TransactionBehavior::Immediate);
    let mut input = std::io::stdin().lines();
    while let Some(Ok(line)) = input.next() {
        let (verb, argument) = line.split_once(' ').unwrap();
        let result = match (verb, argument) {
            ("add", tag) => add(&mut db, tag),
            ("order", tag) => order(&mut db, tag),
            ("returning", tag) => returning(&db, tag),
            ("open", sql) => scan(&db, sql, &mut input),
            (_, sql) => db.execute_batch(sql).map(|()| String::new()),
        };
        match result {
            Ok(value) => println!("ok {value}"),
            Err(error) => println!("error {argument}: {error}"),
        }
    }
    Ok(())
}
