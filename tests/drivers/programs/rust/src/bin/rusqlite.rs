//! Usage: rusqlite PATH. tests/drivers/scenario.py describes the commands.
use rusqlite::{Connection, Result, TransactionBehavior};
use std::time::Duration;

fn add(db: &mut Connection, tag: &str) -> Result<String> {
    let tx = db.transaction()?;
    let count: i64 = tx.query_row("SELECT count(*) FROM t", [], |row| row.get(0))?;
    tx.execute("INSERT INTO t(tag, seen) VALUES(?, ?)", (tag, count))?;
    tx.commit()?;
    Ok(tag.into())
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
    let mut db = Connection::open(std::env::args().nth(1).unwrap())?;
    db.busy_timeout(Duration::from_secs(30))?;
    db.set_transaction_behavior(TransactionBehavior::Immediate);
    let mut input = std::io::stdin().lines();
    while let Some(Ok(line)) = input.next() {
        let result = match line.split_once(' ').unwrap() {
            ("add", tag) => add(&mut db, tag),
            ("open", sql) => scan(&db, sql, &mut input),
            (_, sql) => db.execute_batch(sql).map(|()| String::new()),
        };
        match result {
            Ok(value) => println!("ok {value}"),
            Err(error) => println!("error {error}"),
        }
    }
    Ok(())
}
