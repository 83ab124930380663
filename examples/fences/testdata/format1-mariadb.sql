-- The table as commit bb43f905 left it. Never record it again: it stands for what users have stored.
CREATE TABLE fences (name varbinary(200) PRIMARY KEY, token bigint NOT NULL, uses bigint NOT NULL) ENGINE=InnoDB;
INSERT INTO fences (name, token, uses) VALUES ('Account/é', 946684800000586, 2);
