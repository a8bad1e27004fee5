services:
  db:
    image: mariadb:11
    command: '--transaction-isolation=READ-COMMITTED --binlog-format=ROW'
    restart: unless-stopped
    environment:
      - MARIADB_RANDOM_ROOT_PASSWORD=1
      - MARIADB_DATABASE=blog
      - MARIADB_USER=blog
      - MARIADB_PASSWORD=${DB_PASSWORD:-change me}
    volumes: [db:/var/lib/mysql]
    expose: [3306, '33060']
  blog:
    image: wordpress:6-apache
    depends_on: [db]
    ports: ['8080:80']
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_USER: blog
      WORDPRESS_DB_PASSWORD: ${DB_PASSWORD:-change me}
      WORDPRESS_DEBUG: 1
    volumes:
      - content:/var/www/html/wp-content
volumes:
  db:
  content: {}
