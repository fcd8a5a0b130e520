import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Scanner;

/** Usage: Jdbc PATH. ../scenario.py describes the commands. */
public class Jdbc {
    static final String INSERT = "INSERT INTO t(tag) VALUES(?)";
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

    static boolean isRejected(String tag) {
        try {
            return !Files.readString(Path.of(tag)).isEmpty();
        } catch (IOException error) {
            throw new AssertionError(error);
        }
    }

    static void order(String tag) throws SQLException {
        try (var insert = db.prepareStatement(INSERT)) {
            db.setAutoCommit(false);
            try {
                insert.setString(1, tag);
                insert.executeUpdate();
                if (isRejected(tag)) {
                    throw new SQLException("rejected");
                }
                insert.executeUpdate();
            } catch (SQLException error) {
                db.rollback();
                throw error;
            }
        } finally {
            db.setAutoCommit(true);
        }
    }

    static String returning(String tag) throws SQLException {
        try (var insert = db.prepareStatement(INSERT + " RETURNING id")) {
            insert.setString(1, tag);
            var rows = insert.executeQuery();
            int id = rows.getInt(1);
            while ("all".equals(System.getenv("FETCH")) && rows.next()) {
                id = rows.getInt(1);
            }
            return tag + " " + id;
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
            case "order" -> order(argument);
            case "returning" -> {
                return returning(argument);
            }
            case "open" -> (cursor = db.createStatement().executeQuery(argument)).next();
            default -> {
                return drain();
            }
        }
        return argument;
    }

    /** Also loads the driver, and the extension if the test asks for it. */
    static String url(String path) throws Exception {
        Class.forName("org.sqlite.JDBC");
        String url = "jdbc:sqlite:file:" + path + "?busy_timeout=30000";
        if (System.getenv("DEFERRED") == null) {
            url += "&transaction_mode=IMMEDIATE";
        }
        if (System.getenv("EXTENSION") == null) {
            return url;
        }
        try (var loader = DriverManager.getConnection("jdbc:sqlite::memory:?enable_load_extension=true");
                var load = loader.prepareStatement("SELECT load_extension(?)")) {
            load.setString(1, System.getenv("EXTENSION"));
            load.execute();
        }
        return url + "&vfs=marmot";
    }

    public static void main(String[] args) throws Exception {
        db = DriverManager.getConnection(url(args[0]));
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ", 2);
            try {
                System.out.println("ok " + answer(words[0], words[1]));
            } catch (SQLException error) {
                System.out.println("error " + words[1] + ": " + error.getMessage());
            }
        }
        db.close();
    }
}
