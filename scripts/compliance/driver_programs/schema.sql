CREATE DATABASE shop;
USE shop;
CREATE TABLE item (
  id INT PRIMARY KEY, name VARCHAR(40) NOT NULL COMMENT 'shown to customers', price DECIMAL(10,2) DEFAULT 1.5,
  weight DOUBLE, stock BIGINT UNSIGNED, is_new BOOL, photo BLOB, details JSON, added DATETIME(6), best_before DATE,
  size ENUM('s', 'm') DEFAULT 'm', UNIQUE KEY by_name (name)
);
CREATE TABLE sale (
  id BIGINT AUTO_INCREMENT PRIMARY KEY, item_id INT NOT NULL,
  CONSTRAINT sold FOREIGN KEY (item_id) REFERENCES item (id) ON DELETE CASCADE
);
CREATE VIEW cheap AS SELECT id, name FROM item WHERE price < 10;
CREATE PROCEDURE list_items(IN first_id INT, OUT total INT)
  BEGIN SELECT COUNT(*) INTO total FROM item; SELECT name FROM item WHERE id >= first_id ORDER BY id; END;
CREATE USER shop IDENTIFIED BY 'shop-password';
GRANT ALL ON shop.* TO shop;
GRANT SHOW_ROUTINE ON *.* TO shop;
