"""Usage: recipes.py INSTALLATION

Runs the code of the manual's recipes for Prisma, Spring and sqlx on three nodes.
Each program inserts one row on the first node, and the second node must show it.
"""

import contextlib
import os
import pathlib
import subprocess
import sys

import manual
import marmot

PATH_IN_MANUAL = "/srv/shop/shop.db"
SCHEMA = "CREATE TABLE orders(id INTEGER PRIMARY KEY, item)"
INSERT = "INSERT INTO orders(item) VALUES('tea')"
SPRING = """
import com.zaxxer.hikari.HikariDataSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

class Recipe {
    public static void main(String[] args) throws Exception {
        var properties = new java.util.Properties();
        properties.load(new java.io.FileReader("application.properties"));
        try (var pool = new HikariDataSource()) {
            pool.setJdbcUrl(properties.getProperty("spring.datasource.url"));
            new TransactionTemplate(new JdbcTransactionManager(pool))
                .execute(status -> new JdbcTemplate(pool).update(args[0]));
        }
    }
}
"""


def save(name, text, database):
    pathlib.Path(name).parent.mkdir(exist_ok=True)
    pathlib.Path(name).write_text(text.replace(PATH_IN_MANUAL, str(database)), "utf-8")


def prisma(database):
    (code,) = manual.blocks("js")["RECIPES.md#prisma"]
    write = f"await prisma.$transaction((tx) => tx.$executeRaw`{INSERT}`);\n"
    save("prisma/recipe.mjs", code + write, database)
    return ["node/bin/node", "prisma/recipe.mjs"]


def spring(database):
    (properties,) = manual.blocks("properties")["RECIPES.md#spring"]
    save("application.properties", properties, database)
    save("Recipe.java", SPRING, database)
    return ["java", "-cp", "spring/jars/*:sqlite-jdbc.jar", "Recipe.java", INSERT]


def sqlx(database):
    (code,) = manual.blocks("rust")["RECIPES.md#sqlx"]
    runtime = "tokio::runtime::Runtime::new()?"
    program = f"fn main() -> sqlx::Result<()> {{ {runtime}.block_on(async {{\n{code}Ok(()) }}) }}\n"
    save("rust/examples/recipe.rs", program, database)
    path = f"{pathlib.Path('rust-toolchain/bin').resolve()}:{os.environ['PATH']}"
    build = ["cargo", "build", "--quiet", "--example", "recipe", "--target-dir", "."]
    subprocess.run(build, cwd="rust", env={**os.environ, "PATH": path}, check=True)
    return ["rust/debug/examples/recipe"]


def main(installation):
    os.chdir(installation)
    for recipe in prisma, spring, sqlx:
        with contextlib.closing(marmot.Cluster(3)) as cluster:
            marmot.make_database(cluster[1].path(), SCHEMA)
            command = recipe(cluster[1].path())
            cluster.start()
            subprocess.run([marmot.MARMOT, "run", "--", *command], check=True, timeout=300)
            observer = cluster.session(2)
            assert observer.value("PRAGMA marmot_wait='now'") == "ok"
            assert observer.sql("SELECT item FROM orders") == [["tea"]]
        print(f"ok     the recipe for {recipe.__name__}")


if __name__ == "__main__":
    main(*sys.argv[1:])
