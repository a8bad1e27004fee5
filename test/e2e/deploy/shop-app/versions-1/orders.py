from alembic import op

revision, down_revision = "orders", None


def upgrade():
    op.execute("create table orders (id int)")
    op.execute("insert into orders values " + ", ".join(f"({id})" for id in range(100)))
