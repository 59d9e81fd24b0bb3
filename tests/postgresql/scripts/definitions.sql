--- a_literal_is_cast_to_a_domain_with_its_modifier
CREATE DOMAIN short AS varchar(3); CREATE DOMAIN code AS short; CREATE DOMAIN hours AS interval hour;
CREATE TABLE t (id int PRIMARY KEY, a short[], d code, h hours); INSERT INTO t (id, h) VALUES (1, '2');
SELECT array['too long']::short[] FROM t WHERE id = 1; SELECT CAST('too long' AS code) FROM t WHERE id = 1;
INSERT INTO t VALUES (2, array['too long']::short[], 'too long'::code); INSERT INTO t (id, a) VALUES (3, array['too long']);
INSERT INTO t (id, d) VALUES (4, 'too long'); SELECT id FROM t WHERE d = 'too long'::short; SELECT * FROM t ORDER BY id;
--- an_extension_has_the_requested_version
CREATE EXTENSION pg_trgm VERSION '1.3'; CREATE EXTENSION citext; CREATE EXTENSION hstore VERSION '0';
CREATE TABLE t (a text); CREATE INDEX ON t USING gin (a gin_trgm_ops);
SELECT extname, extversion FROM pg_extension ORDER BY 1; SELECT similarity('a', 'a'); SELECT strict_word_similarity('a', 'a');
