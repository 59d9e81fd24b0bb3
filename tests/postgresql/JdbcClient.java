import java.math.BigDecimal;
import java.sql.*;

/** Uses a database through PostgreSQL's JDBC driver and prints what it sees. Each argument is a URL. */
public class JdbcClient {
    public static void main(String[] urls) throws SQLException {
        for (String url : urls) {
            try (Connection connection = DriverManager.getConnection(url)) {
                use(connection);
            }
            System.out.println();
        }
    }

    static void use(Connection connection) throws SQLException {
        connection.createStatement().execute(
            "CREATE TABLE item (id serial PRIMARY KEY, name varchar(20), price numeric(8, 2), sold timestamptz)");
        connection.setAutoCommit(false);
        PreparedStatement insert = connection.prepareStatement(
            "INSERT INTO item (name, price, sold) VALUES (?, ?, ?)", Statement.RETURN_GENERATED_KEYS);
        for (int i = 0; i < 8; i++) {
            insert.setString(1, "item " + i);
            insert.setBigDecimal(2, BigDecimal.valueOf(i * 125, 2));
            insert.setTimestamp(3, new Timestamp(1_700_000_000_123L + i));
            insert.addBatch();
        }
        insert.executeBatch();
        print(insert.getGeneratedKeys(), "id");
        Savepoint savepoint = connection.setSavepoint();
        System.out.print(connection.createStatement().executeUpdate("DELETE FROM item"));
        connection.rollback(savepoint);
        connection.commit();

        // From the fifth execution, the driver uses a named statement and binary values.
        PreparedStatement select = connection.prepareStatement("SELECT * FROM item WHERE id > ? ORDER BY id");
        select.setFetchSize(3);
        for (int i = 0; i < 8; i++) {
            select.setInt(1, i);
            print(select.executeQuery(), "id", "name", "price", "sold");
        }
        DatabaseMetaData catalog = connection.getMetaData();
        print(catalog.getTables(null, "public", "%", null), "TABLE_NAME", "TABLE_TYPE");
        print(catalog.getColumns(null, "public", "item", "%"), "COLUMN_NAME", "TYPE_NAME", "COLUMN_SIZE");
        print(catalog.getPrimaryKeys(null, "public", "item"), "COLUMN_NAME", "PK_NAME");
        System.out.print(connection.isValid(5) + " " + connection.getTransactionIsolation());
    }

    static void print(ResultSet rows, String... columns) throws SQLException {
        while (rows.next()) {
            for (String column : columns) {
                System.out.print(rows.getObject(column) + "|");
            }
        }
    }
}
