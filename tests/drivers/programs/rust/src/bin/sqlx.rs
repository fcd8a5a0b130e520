//! Usage: sqlx PATH. tests/drivers/scenario.py describes the commands.
use futures_util::TryStreamExt;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool};
#[cfg(not(feature = "sqlx08"))]
use sqlx::AssertSqlSafe;
use sqlx::{ConnectOptions, Connection, Error, Result};
#[cfg(feature = "sqlx08")]
use std::convert::identity as AssertSqlSafe;
use std::time::Duration;

const INSERT: &str = "INSERT INTO t(tag) VALUES(?)";
const RETURNING: &str = "INSERT INTO t(tag) VALUES(?) RETURNING id";

fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some()
}

async fn add(pool: SqlitePool, tag: String) -> Result<String> {
    let mut tx = pool.begin_with("BEGIN IMMEDIATE").await?;
    let query = sqlx::query_scalar("SELECT count(*) FROM t");
    let count: i64 = query.fetch_one(&mut *tx).await?;
    let insert = sqlx::query("INSERT INTO t(tag, seen) VALUES(?, ?)");
    insert.bind(&tag).bind(count).execute(&mut *tx).await?;
    tx.commit().await?;
    Ok(tag)
}

async fn order(pool: SqlitePool, tag: String) -> Result<String> {
    let mut tx = if is_set("DEFERRED") {
        pool.begin().await?
    } else {
        pool.begin_with("BEGIN IMMEDIATE").await?
    };
    let insert = sqlx::query_scalar(RETURNING).bind(&tag);
    let id: i64 = insert.fetch_one(&mut *tx).await?;
    if !tokio::task::block_in_place(|| std::fs::read(&tag))?.is_empty() {
        return Err(Error::Protocol("rejected".into()));
    }
    sqlx::query(INSERT).bind(&tag).execute(&mut *tx).await?;
    tx.commit().await?;
    Ok(format!("{tag} {id}"))
}

async fn returning(pool: &SqlitePool, tag: &str) -> Result<String> {
    let insert = sqlx::query_scalar(RETURNING).bind(tag);
    let id: i64 = if std::env::var("FETCH").is_ok_and(|way| way == "all") {
        insert.fetch_all(pool).await?[0]
    } else {
        insert.fetch_one(pool).await?
    };
    Ok(format!("{tag} {id}"))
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

fn reply(argument: &str, result: Result<String>) {
    match result {
        Ok(value) => println!("ok {value}"),
        Err(error) => println!("error {argument}: {error}"),
    }
}

async fn connect() -> Result<SqlitePool> {
    let mut options = SqliteConnectOptions::new()
        .filename(std::env::args().nth(1).unwrap())
        .create_if_missing(true)
        .row_buffer_size(1)
        .busy_timeout(Duration::from_secs(30));
    if let Ok(extension) = std::env::var("EXTENSION") {
        #[allow(unused_unsafe)] // The function is safe in version 0.8.
        let loader = unsafe { SqliteConnectOptions::new().extension(extension) };
        loader.connect().await?.close().await?;
        options = options.vfs("marmot");
    }
    SqlitePool::connect_with(options).await
}

async fn serve() -> Result<()> {
    let pool = connect().await?;
    let mut input = std::io::stdin().lines();
    while let Some(Ok(line)) = input.next() {
        match line.split_once(' ').unwrap() {
            ("add", tag) => {
                let (request, tag) = (add(pool.clone(), tag.into()), tag.to_owned());
                tokio::spawn(async move { reply(&tag, request.await) });
            }
            ("order", tag) => {
                let (request, tag) = (order(pool.clone(), tag.into()), tag.to_owned());
                tokio::spawn(async move { reply(&tag, request.await) });
            }
            ("returning", tag) => reply(tag, returning(&pool, tag).await),
            ("open", sql) => reply(sql, scan(&pool, sql, &mut input).await),
            (_, sql) => {
                let result = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&pool).await;
                reply(sql, result.map(|_| String::new()));
            }
        }
    }
    pool.close().await;
    Ok(())
}

fn main() -> Result<()> {
    tokio::runtime::Runtime::new()?.block_on(serve())
}
