import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Scanner;

/** Usage: Jdbc PATH. ../scenario.py describes the commands. */
public class Jdbc {
    static Connection db;
    static ResultSet cursor;

    static void execute(String sql) throws SQLException {
        try (var statement = db.createStatement()) {
            statement.execute(sql);
        }
    }

    /** commit() would begin the next transaction at once, and so keep the write lock. */
    static void add(String tag) throws SQLException {
        try (var query = db.createStatement();
                var insert = db.prepareStatement("INSERT INTO t(tag, seen) VALUES(?, ?)")) {
            db.setAutoCommit(false);
            insert.setString(1, tag);
            insert.setInt(2, query.executeQuery("SELECT count(*) FROM t").getInt(1));
            insert.executeUpdate();
        } finally {
            db.setAutoCommit(true);
        }
    }

    static int drain() throws SQLException {
        int count = 1;
        while (cursor.next()) {
            count++;
        }
        cursor.getStatement().close();
        return count;
    }

    static Object answer(String verb, String argument) throws SQLException {
        switch (verb) {
            case "exec" -> execute(argument);
            case "add" -> add(argument);
            case "open" -> (cursor = db.createStatement().executeQuery(argument)).next();
            default -> {
                return drain();
            }
        }
        return argument;
    }

    public static void main(String[] args) throws Exception {
        Class.forName("org.sqlite.JDBC");
        db = DriverManager.getConnection(
                "jdbc:sqlite:" + args[0] + "?busy_timeout=30000&transaction_mode=IMMEDIATE");
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ", 2);
            try {
                System.out.println("ok " + answer(words[0], words[1]));
            } catch (SQLException error) {
                System.out.println("error " + error.getMessage());
            }
        }
        db.close();
    }
}
