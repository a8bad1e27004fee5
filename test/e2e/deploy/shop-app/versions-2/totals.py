"""Adds a column, and fills it in committed batches. After an interruption, it fails on the existing column."""
import os
import time

from alembic import op

revision, down_revision = "totals", "orders"


def upgrade():
    op.execute("alter table orders add total int")
    with op.get_context().autocommit_block():
        for id in range(100):
            op.execute(f"update orders set total = 1 where id = {id}")
            time.sleep(float(os.environ.get("MIGRATION_SECONDS", 0)) / 100)
