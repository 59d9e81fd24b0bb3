-- phpMyAdmin SQL Dump
-- version 5.2.1deb1+deb12u1
-- https://www.phpmyadmin.net/
--
-- Host: 127.0.0.1:33801
-- Generation Time: Dec 25, 2026 at 06:41 PM
-- Server version: 8.0.33
-- PHP Version: 8.2.37

SET SQL_MODE = "NO_AUTO_VALUE_ON_ZERO";
START TRANSACTION;
SET time_zone = "+00:00";


/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;
/*!40101 SET @OLD_CHARACTER_SET_RESULTS=@@CHARACTER_SET_RESULTS */;
/*!40101 SET @OLD_COLLATION_CONNECTION=@@COLLATION_CONNECTION */;
/*!40101 SET NAMES utf8mb4 */;

--
-- Database: `shop`
--
CREATE DATABASE IF NOT EXISTS `shop` DEFAULT CHARACTER SET utf8mb3 COLLATE utf8mb3_general_ci;
USE `shop`;

DELIMITER $$
--
-- Procedures
--
CREATE DEFINER=`root`@`localhost` PROCEDURE `sell` (IN `how_much` DECIMAL(8,2))  MODIFIES SQL DATA COMMENT 'it''s' BEGIN
  DECLARE EXIT HANDLER FOR SQLEXCEPTION SELECT 'nö';
  INSERT INTO sale (customer, price) VALUES (2, how_much);
END$$

--
-- Functions
--
CREATE DEFINER=`root`@`localhost` FUNCTION `gross` (`net` DECIMAL(8,2)) RETURNS DECIMAL(8,2) DETERMINISTIC RETURN net * 1.2$$

DELIMITER ;

-- --------------------------------------------------------

--
-- Stand-in structure for view `cheap`
-- (See below for the actual view)
--
CREATE TABLE `cheap` (
`id` bigint
,`price` decimal(8,2)
);

-- --------------------------------------------------------

--
-- Table structure for table `customer`
--

CREATE TABLE `customer` (
  `id` int UNSIGNED NOT NULL,
  `name` varchar(40) NOT NULL COMMENT 'Zoë''s',
  `town` varchar(20) CHARACTER SET latin1 COLLATE latin1_swedish_ci DEFAULT 'Köln',
  `mood` enum('müde','it''s') DEFAULT 'müde',
  `tags` set('a','b') DEFAULT NULL,
  `flag` tinyint(1) DEFAULT '1',
  `bits` bit(9) DEFAULT b'101',
  `nr` int(5) UNSIGNED ZEROFILL DEFAULT NULL,
  `photo` blob,
  `uid` binary(4) DEFAULT NULL,
  `about` text,
  `extra` json DEFAULT NULL,
  `born` date DEFAULT NULL,
  `seen` timestamp(3) NULL DEFAULT CURRENT_TIMESTAMP(3) ON UPDATE CURRENT_TIMESTAMP(3),
  `spent` time(2) DEFAULT NULL,
  `since` year DEFAULT NULL,
  `weight` float(6,2) DEFAULT NULL,
  `score` double DEFAULT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb3 COMMENT='who buys';

--
-- Dumping data for table `customer`
--

INSERT INTO `customer` (`id`, `name`, `town`, `mood`, `tags`, `flag`, `bits`, `nr`, `photo`, `uid`, `about`, `extra`, `born`, `seen`, `spent`, `since`, `weight`, `score`) VALUES
(1, 'Zoë', 'Århus', 'it\'s', 'a,b', 0, b'100100111', 00042, 0x00ff27225c0a0d1ae9c3a9, 0xff005c27, 'a\\b\n\"c\" € ; -- /* x', '{\"a\": [1, \"é\"]}', '1980-02-29', '2024-01-02 03:04:05.678', '-12:34:56.78', '1999', 71.50, 25000000000),
(2, '', NULL, NULL, '', NULL, NULL, NULL, '', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);

-- --------------------------------------------------------

--
-- Stand-in structure for view `ranked`
-- (See below for the actual view)
--
CREATE TABLE `ranked` (
`name` varchar(40)
,`place` bigint
);

-- --------------------------------------------------------

--
-- Table structure for table `sale`
--

CREATE TABLE `sale` (
  `id` bigint NOT NULL,
  `customer` int UNSIGNED DEFAULT NULL,
  `price` decimal(8,2) NOT NULL DEFAULT '0.00',
  `amount` int DEFAULT ((1 + 1)),
  `total` decimal(10,2) GENERATED ALWAYS AS ((`price` * `amount`)) STORED,
  `label` varchar(20) GENERATED ALWAYS AS (concat(_utf8mb4'n° ',`amount`)) VIRTUAL
) ;

--
-- Dumping data for table `sale`
--

INSERT INTO `sale` (`id`, `customer`, `price`, `amount`) VALUES
(1, 1, 9.99, 2),
(2, 1, 0.50, 2),
(3, NULL, 3.00, 2);

--
-- Triggers `sale`
--
DELIMITER $$
CREATE TRIGGER `noted` AFTER INSERT ON `sale` FOR EACH ROW BEGIN
  -- a comment; with a semicolon
  INSERT INTO visit VALUES ('2025-01-01', 'Kauf ü');
END
$$
DELIMITER ;

-- --------------------------------------------------------

--
-- Stand-in structure for view `turnover`
-- (See below for the actual view)
--
CREATE TABLE `turnover` (
`age` varchar(4)
,`due` decimal(8,2)
,`labels` text
,`name` varchar(40)
,`sales` bigint
);

-- --------------------------------------------------------

--
-- Table structure for table `visit`
--

CREATE TABLE `visit` (
  `day` date NOT NULL,
  `page` varchar(9) DEFAULT NULL
) ENGINE=InnoDB DEFAULT CHARSET=latin1
PARTITION BY RANGE (year(`day`))
(
PARTITION old VALUES LESS THAN (2020) ENGINE=InnoDB,
PARTITION new VALUES LESS THAN MAXVALUE ENGINE=InnoDB
);

--
-- Dumping data for table `visit`
--

INSERT INTO `visit` (`day`, `page`) VALUES
('2019-05-05', 'café'),
('2024-05-05', 'Å');

-- --------------------------------------------------------

--
-- Structure for view `cheap`
--
DROP TABLE IF EXISTS `cheap`;

CREATE ALGORITHM=UNDEFINED DEFINER=`root`@`localhost` SQL SECURITY INVOKER VIEW `cheap`  AS SELECT `sale`.`id` AS `id`, `sale`.`price` AS `price` FROM `sale` WHERE ((`sale`.`price` < 5) AND (`sale`.`id` not in (8,9)))WITH CASCADED CHECK OPTION  ;

-- --------------------------------------------------------

--
-- Structure for view `ranked`
--
DROP TABLE IF EXISTS `ranked`;

CREATE ALGORITHM=UNDEFINED DEFINER=`root`@`localhost` SQL SECURITY DEFINER VIEW `ranked`  AS SELECT `turnover`.`name` AS `name`, (`turnover`.`sales` + 1) AS `place` FROM `turnover`union all select `visit`.`page` AS `page`,dayofmonth(`visit`.`day`) AS `DAY(day)` from `visit`  ;

-- --------------------------------------------------------

--
-- Structure for view `turnover`
--
DROP TABLE IF EXISTS `turnover`;

CREATE ALGORITHM=UNDEFINED DEFINER=`root`@`localhost` SQL SECURITY DEFINER VIEW `turnover`  AS SELECT `c`.`name` AS `name`, count(`s`.`id`) AS `sales`, `gross`(sum(`s`.`total`)) AS `due`, group_concat(`s`.`label` order by `s`.`id` ASC separator ',') AS `labels`, if((`c`.`born` < '1990-01-01'),'früh',NULL) AS `age` FROM (`customer` `c` left join `sale` `s` on((`s`.`customer` = `c`.`id`))) GROUP BY `c`.`id`, `c`.`name`, `c`.`born` ;

--
-- Indexes for dumped tables
--

--
-- Indexes for table `customer`
--
ALTER TABLE `customer`
  ADD PRIMARY KEY (`id`),
  ADD UNIQUE KEY `by_name` (`name`(10)),
  ADD KEY `by_born` (`born` DESC);
ALTER TABLE `customer` ADD FULLTEXT KEY `by_words` (`about`);

--
-- Indexes for table `sale`
--
ALTER TABLE `sale`
  ADD PRIMARY KEY (`id`),
  ADD KEY `sold_to` (`customer`);

--
-- AUTO_INCREMENT for dumped tables
--

--
-- AUTO_INCREMENT for table `customer`
--
ALTER TABLE `customer`
  MODIFY `id` int UNSIGNED NOT NULL AUTO_INCREMENT, AUTO_INCREMENT=7;

--
-- AUTO_INCREMENT for table `sale`
--
ALTER TABLE `sale`
  MODIFY `id` bigint NOT NULL AUTO_INCREMENT;

--
-- Constraints for dumped tables
--

--
-- Constraints for table `sale`
--
ALTER TABLE `sale`
  ADD CONSTRAINT `sold_to` FOREIGN KEY (`customer`) REFERENCES `customer` (`id`) ON DELETE CASCADE;

DELIMITER $$
--
-- Events
--
CREATE DEFINER=`root`@`localhost` EVENT `tidy` ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01 00:00:00' ON COMPLETION NOT PRESERVE ENABLE DO DELETE FROM visit WHERE day < '2000-01-01'$$

DELIMITER ;
COMMIT;

/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
