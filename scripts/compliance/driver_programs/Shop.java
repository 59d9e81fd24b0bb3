import java.io.PrintStream;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.sql.*;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** Uses schema.sql through Connector/J, on the port in its argument. Without one, it prints the driver's version. */
public class Shop {
    static final PrintStream OUT = new PrintStream(System.out, true, StandardCharsets.UTF_8);

    public static void main(String[] arguments) throws SQLException {
        if (arguments.length == 0) {
            OUT.println(DriverManager.getDriver("jdbc:mysql://").getClass().getPackage().getImplementationVersion());
            return;
        }
        String[] modes = {
            "rewriteBatchedStatements=true&useInformationSchema=false",
            "useServerPrepStmts=true&useInformationSchema=true",
            "useCursorFetch=true&defaultFetchSize=2&useCompression=true",
        };
        for (String mode : modes) {
            String url = "jdbc:mysql://127.0.0.1:" + arguments[0] + "/shop?sslMode=REQUIRED&" + mode;
            try (Connection connection = DriverManager.getConnection(url, "shop", "shop-password")) {
                useValues(connection);
                useTransactions(connection);
                callProcedure(connection);
                readCatalog(connection.getMetaData());
            }
        }
    }

    static void useValues(Connection connection) throws SQLException {
        connection.createStatement().execute("DELETE FROM item");
        PreparedStatement insert = connection.prepareStatement("INSERT INTO item VALUES (?,?,?,?,?,?,?,?,?,?,?)");
        for (int id = 1; id <= 3; id++) {
            Object[] values = {
                id, "Zoë's \\ 🍐 " + id, new BigDecimal("12.30"), 0.1, Long.MAX_VALUE, true, new byte[] {0, -1, 39},
                "{\"a\":[1,null]}", LocalDateTime.parse("2026-02-28T23:59:59.000123"), LocalDate.of(2027, 1, id), null,
            };
            for (int at = 0; at < values.length; at++) insert.setObject(at + 1, values[at]);
            insert.addBatch();
        }
        OUT.println(Arrays.toString(insert.executeBatch()));
        PreparedStatement query = connection.prepareStatement("SELECT * FROM item WHERE id >= ? ORDER BY id");
        query.setInt(1, 1);
        ResultSet rows = query.executeQuery();
        ResultSetMetaData columns = rows.getMetaData();
        for (int at = 1; at <= columns.getColumnCount(); at++) {
            OUT.println(columns.getColumnTypeName(at) + " " + columns.getPrecision(at) + " " + columns.isNullable(at));
        }
        print(rows);
        PreparedStatement single = connection.prepareStatement("SELECT ? + 0e0, CAST(0.1 AS FLOAT) = ?");
        single.setFloat(1, 0.1f);
        single.setFloat(2, 0.1f);
        print(single.executeQuery());
    }

    static void useTransactions(Connection connection) throws SQLException {
        connection.setTransactionIsolation(Connection.TRANSACTION_READ_COMMITTED);
        connection.setAutoCommit(false);
        Statement statement = connection.createStatement();
        statement.executeUpdate("INSERT INTO sale (item_id) VALUES (1), (2)", Statement.RETURN_GENERATED_KEYS);
        for (ResultSet keys = statement.getGeneratedKeys(); keys.next(); ) {
            print(connection.createStatement().executeQuery("SELECT item_id FROM sale WHERE id = " + keys.getLong(1)));
        }
        Savepoint savepoint = connection.setSavepoint();
        OUT.println(statement.executeUpdate("DELETE FROM item"));
        connection.rollback(savepoint);
        try {
            statement.execute("INSERT INTO item (id, name) VALUES (1, 'again')");
        } catch (SQLIntegrityConstraintViolationException error) {
            OUT.println(error.getErrorCode() + " " + error.getSQLState() + " " + error.getMessage());
        }
        connection.commit();
        connection.setAutoCommit(true);
        print(statement.executeQuery("SELECT COUNT(*), AVG(price) FROM sale JOIN item ON item.id = item_id"));
        OUT.println(connection.isValid(10) + " " + connection.getTransactionIsolation());
    }

    static void callProcedure(Connection connection) throws SQLException {
        CallableStatement call = connection.prepareCall("{call list_items(?, ?)}");
        call.setInt(1, 2);
        call.registerOutParameter(2, Types.INTEGER);
        print(call.executeQuery());
        OUT.println(call.getInt(2));
    }

    static void readCatalog(DatabaseMetaData catalog) throws SQLException {
        OUT.println(catalog.getDatabaseMajorVersion() + "." + catalog.getDatabaseMinorVersion());
        print(catalog.getTables("shop", null, "%", null));
        print(catalog.getColumns("shop", null, "item", "%"));
        print(catalog.getPrimaryKeys("shop", null, "item"));
        print(catalog.getImportedKeys("shop", null, "sale"));
        // The driver's query has a row for each unique key of the parent, and its ORDER BY leaves them tied.
        format(catalog.getExportedKeys("shop", null, "item")).stream().sorted().forEach(OUT::println);
        print(catalog.getIndexInfo("shop", null, "item", false, true));
        print(catalog.getProcedures("shop", null, "%"));
        print(catalog.getProcedureColumns("shop", null, "list_items", "%"));
    }

    static void print(ResultSet rows) throws SQLException {
        format(rows).forEach(OUT::println);
    }

    static List<String> format(ResultSet rows) throws SQLException {
        List<String> lines = new ArrayList<>();
        ResultSetMetaData columns = rows.getMetaData();
        while (rows.next()) {
            Object[] row = new Object[columns.getColumnCount()];
            for (int at = 1; at <= row.length; at++) {
                // An index's cardinality is an estimate.
                row[at - 1] = columns.getColumnLabel(at).equals("CARDINALITY") ? null : rows.getObject(at);
            }
            lines.add(Arrays.deepToString(row));
        }
        return lines;
    }
}
