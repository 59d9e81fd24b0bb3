-- User variables hold dates and times as text, and parameters beside a TIME take its type.
-- setup
CREATE TABLE shift (id INT PRIMARY KEY, began DATETIME(3), pause TIME, note VARCHAR(30), KEY (began));
INSERT INTO shift VALUES (1, '2031-05-06 07:08:09.5', '00:45:00', '夜');
CREATE PROCEDURE first_start(OUT moment DATETIME(2)) SELECT began, pause INTO moment, @pause FROM shift;
-- cases
SET @began = (SELECT began FROM shift), @day = DATE'2031-05-06';
SELECT @began, @day, @day + 0, @day + INTERVAL 1 DAY, DATEDIFF(@began, @day);
SELECT CONCAT(note, @day), note = @day FROM shift WHERE began = @began AND began > @day;
SELECT began INTO @copy FROM shift;
DO @assigned := TIME'10:00:00.10';
CALL first_start(@moment);
SELECT @copy, @assigned, @moment, @pause;
SET @short = 4500, @long = 20310506004500, @invalid = 20310506;
PREPARE compared FROM 'SELECT pause = ? AS a, ? < pause AS b FROM shift';
EXECUTE compared USING @short, @short;
EXECUTE compared USING @long, @invalid;
PREPARE added FROM 'SELECT ADDTIME(?, pause) AS a FROM shift';
EXECUTE added USING @pause;
EXECUTE added USING @began;
