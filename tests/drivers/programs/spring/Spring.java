import com.zaxxer.hikari.HikariDataSource;
import java.util.Scanner;
import java.util.concurrent.Executors;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Usage: Spring PATH. ../../scenario.py describes its commands, `order` and `returning`. */
public class Spring {
    static JdbcTemplate db;
    static TransactionTemplate transactions;

    static String order(String tag) {
        return transactions.execute(status -> {
            db.update(Jdbc.INSERT, tag);
            if (Jdbc.isRejected(tag)) {
                throw new IllegalStateException("rejected");
            }
            db.update(Jdbc.INSERT, tag);
            return tag;
        });
    }

    static String returning(String tag) {
        return tag + " " + db.queryForObject(Jdbc.INSERT + " RETURNING id", Long.class, tag);
    }

    static void answer(String verb, String tag) {
        try {
            System.out.println("ok " + (verb.equals("order") ? order(tag) : returning(tag)));
        } catch (RuntimeException error) {
            System.out.println("error " + tag + ": " + error.getMessage() + ": " + error.getCause());
        }
    }

    public static void main(String[] args) throws Exception {
        var pool = new HikariDataSource();
        pool.setJdbcUrl(Jdbc.url(args[0]));
        pool.setAutoCommit(System.getenv("MANUAL_COMMIT") == null);
        db = new JdbcTemplate(pool);
        transactions = new TransactionTemplate(new JdbcTransactionManager(pool));
        var threads = Executors.newFixedThreadPool(4);
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ", 2);
            threads.execute(() -> answer(words[0], words[1]));
        }
        threads.shutdown();
    }
}
