//! Usage: sqlx PATH. tests/drivers/scenario.py describes the commands.
use futures_util::TryStreamExt;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool};
use sqlx::{AssertSqlSafe, Result};
use std::time::Duration;

async fn add(pool: SqlitePool, tag: String) -> Result<String> {
    let mut tx = pool.begin_with("BEGIN IMMEDIATE").await?;
    let query = sqlx::query_scalar("SELECT count(*) FROM t");
    let count: i64 = query.fetch_one(&mut *tx).await?;
    let insert = sqlx::query("INSERT INTO t(tag, seen) VALUES(?, ?)");
    insert.bind(&tag).bind(count).execute(&mut *tx).await?;
    tx.commit().await?;
    Ok(tag)
}

/// Answers `open`, waits for `drain`, and returns the answer to that.
async fn scan(pool: &SqlitePool, sql: &str, input: &mut impl Iterator) -> Result<String> {
    let mut rows = sqlx::query(AssertSqlSafe(sql)).fetch(pool);
    println!("ok {}", rows.try_next().await?.is_some());
    input.next();
    let mut count = 1;
    while rows.try_next().await?.is_some() {
        count += 1;
    }
    Ok(count.to_string())
}

fn reply(result: Result<String>) {
    match result {
        Ok(value) => println!("ok {value}"),
        Err(error) => println!("error {error}"),
    }
}

async fn serve() -> Result<()> {
    let options = SqliteConnectOptions::new()
        .filename(std::env::args().nth(1).unwrap())
        .create_if_missing(true)
        .row_buffer_size(1)
        .busy_timeout(Duration::from_secs(30));
    let pool = SqlitePool::connect_with(options).await?;
    let mut input = std::io::stdin().lines();
    while let Some(Ok(line)) = input.next() {
        match line.split_once(' ').unwrap() {
            ("add", tag) => {
                let request = add(pool.clone(), tag.into());
                tokio::spawn(async { reply(request.await) });
            }
            ("open", sql) => reply(scan(&pool, sql, &mut input).await),
            (_, sql) => {
                let result = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&pool).await;
                reply(result.map(|_| String::new()));
            }
        }
    }
    pool.close().await;
    Ok(())
}

fn main() -> Result<()> {
    tokio::runtime::Runtime::new()?.block_on(serve())
}
