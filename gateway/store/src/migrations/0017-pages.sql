-- What browsers are shown, and who vouches for it, made at the first start with pages; and whether the clinic's network is let in to them.
ALTER TABLE identity ADD COLUMN certificates BLOB;
ALTER TABLE identity ADD COLUMN on_network INTEGER;
