-- The table as commit bb43f905 left it. Never record it again: it stands for what users have stored.
CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL);
INSERT INTO fences (name, token) VALUES ('Account/é', 946684800000586);
