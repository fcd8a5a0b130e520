"""The tables of every database in a run, and the statements that use them.

`head` has the database's identity, which follows the content through renames. A
restore assigns a new identity, so each identity has exactly one history.

`ledger` has one numbered row for each commit of a client, with a unique key. A
trigger moves money between the accounts of `bank`, which fill several pages. A
reader that mixes pages of two commits therefore sees a wrong total.

`big` holds ballast, which makes files grow and shrink.
"""

from typing import NamedTuple

MAIN = "main.db"  # No chore renames, deletes or replaces this database.
MAIN_IDENTITY = "main"
TENANTS = tuple(f"t{number}.db" for number in range(9))

ACCOUNTS = 6
OPENING_BALANCE = 100
TOTAL = ACCOUNTS * OPENING_BALANCE

READ_STATE = """
    SELECT identity, sequence, key, (SELECT sum(balance) FROM bank),
           (SELECT coalesce(max(sequence), 0) FROM ledger)
    FROM head"""

# SQLite's procedure for schema changes that ALTER TABLE cannot make. The pragma
# lets the rename pass while the trigger refers to the dropped table.
MIGRATE = """
    BEGIN IMMEDIATE;
    PRAGMA legacy_alter_table=1;
    CREATE TABLE next(account INTEGER PRIMARY KEY, balance, pad);
    INSERT INTO next SELECT account, balance, pad FROM bank;
    DROP TABLE bank;
    ALTER TABLE next RENAME TO bank;
    ALTER TABLE bank ADD note;
    CREATE INDEX by_balance ON bank(balance);
    COMMIT"""


class State(NamedTuple):
    """The result of READ_STATE."""

    identity: str
    sequence: int  # The number of the last commit, according to `head`.
    key: str  # The key of that commit.
    total: int  # The sum of all balances.
    last_row: int  # The number of the last commit, according to `ledger`.


def create(identity):
    """Returns a script that creates all tables in one transaction."""
    accounts = ", ".join(
        f"({account}, {OPENING_BALANCE}, zeroblob(1500))" for account in range(ACCOUNTS)
    )
    return f"""
        BEGIN IMMEDIATE;
        CREATE TABLE head(identity, sequence, key);
        CREATE TABLE ledger(sequence INTEGER PRIMARY KEY, key UNIQUE,
                            payer, payee, amount);
        CREATE TABLE bank(account INTEGER PRIMARY KEY, balance, pad);
        CREATE TABLE big(slot INTEGER PRIMARY KEY, ballast);
        INSERT INTO head VALUES('{identity}', 0, '');
        INSERT INTO bank VALUES {accounts};
        CREATE TRIGGER pay AFTER INSERT ON ledger BEGIN
            UPDATE head SET sequence = sequence + 1, key = new.key;
            UPDATE bank SET balance = balance - new.amount WHERE account = new.payer;
            UPDATE bank SET balance = balance + new.amount WHERE account = new.payee;
        END;
        COMMIT"""


def payment(rand, key, sequence="NULL"):
    """Returns a statement that adds a ledger row, and yields (identity, sequence)."""
    payer, payee = rand.sample(range(ACCOUNTS), 2)
    return f"""
        INSERT INTO ledger
        VALUES({sequence}, '{key}', {payer}, {payee}, {rand.randint(1, 8)})
        RETURNING (SELECT identity FROM head), sequence"""


def ballast(slot, size_bytes):
    """Returns a statement that replaces one row of `big` with random bytes."""
    return f"REPLACE INTO big VALUES({slot}, randomblob({size_bytes}))"
