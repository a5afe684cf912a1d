// WordPress with nginx and MariaDB, as an ordinary Compose project. The images are made from Debian 12's packages.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rootArchive } from '../busybox.ts';
import { succeed, succeedOnline } from '../command.ts';
import { importMariadb } from '../mariadb.ts';
import { writeProjectFile } from './project-directory.ts';

/** The packages are only unpacked, because installing them would set up a web server on this machine. */
const BUILD_SCRIPT = `cd "$1"
tar -C root -xf -
apt-get download -qq wordpress wordpress-theme-twentytwentythree php8.2-fpm php8.2-common php8.2-mysql libargon2-1 libsodium23
for package in *.deb; do dpkg-deb --extract "$package" root; done
libraries=$(ldd root/usr/sbin/php-fpm8.2 /usr/sbin/nginx | sed -n 's|.*[[:space:]]\\(/[^ ]*\\) (0x.*|\\1|p' | sort -u)
cp -L --parents $libraries /usr/sbin/nginx /etc/nginx/fastcgi.conf /usr/share/zoneinfo/UTC root
mkdir -p root/var/lib/nginx root/var/log/nginx
rm root/usr/share/wordpress/wp-config.php
tar -C root -cf root.tar .`;

const IMAGE_FILES = {
  // Like the official image, this starts as root and fills an empty directory.
  'bin/wordpress': `#!/bin/sh -e
if [ ! -e /var/www/html/index.php ]; then
  cp -a /usr/share/wordpress/. /var/www/html
  chown -R nobody /var/www/html/wp-content
fi
if [ $VERSION = 3 ]; then cp -a /usr/src/mu-plugins /var/www/html/wp-content; fi
exec /usr/sbin/php-fpm8.2 --nodaemonize --fpm-config /etc/fpm.conf -d extension=mysqlnd -d extension=mysqli -d extension=ctype`,
  // WordPress runs such a plugin in each request. Without its options, it responds with status 500.
  'usr/src/mu-plugins/migration.php': '<?php $wpdb->query("DROP TABLE wp_options");',
  'etc/fpm.conf':
    '[global]\nerror_log = /tmp/fpm.log\n[www]\nuser = nobody\ngroup = nogroup\nlisten = 9000\npm = static\npm.max_children = 3\nclear_env = no\n',
  'etc/nginx/nginx.conf': 'daemon off; user nobody nogroup; events {} http { include conf.d/*.conf; }',
  // This site would serve the source of PHP files, unless the project's directory hides it.
  'etc/nginx/conf.d/default.conf': 'server { listen 80; root /var/www/html; }',
};

/** The third release drops a table. */
const RELEASES = [1, 2, 3] as const;
export type WordpressRelease = (typeof RELEASES)[number];

/** Imports `mariadb`, `nginx`, and a `wordpress` with the tag of each release at `socket`. */
export async function importWordpressImages(socket: string): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-wordpress-'));
  const docker = (...args: string[]) => succeed('docker', ['-H', `unix://${socket}`, ...args]);
  async function build(image: string, ...instructions: string[]): Promise<void> {
    writeProjectFile(directory, 'build/Dockerfile', ['FROM base', ...instructions].join('\n'));
    await docker('build', '-t', image, join(directory, 'build'));
  }
  try {
    for (const [path, content] of Object.entries(IMAGE_FILES))
      writeProjectFile(directory, `root/${path}`, content, 0o755);
    await succeedOnline('sh', ['-ec', BUILD_SCRIPT, 'sh', directory], { input: await rootArchive() });
    await docker('import', join(directory, 'root.tar'), 'base');
    await build('nginx', 'EXPOSE 80', 'CMD ["/usr/sbin/nginx"]');
    for (const release of RELEASES) {
      const instructions = [`ENV VERSION=${release}`, 'EXPOSE 9000', 'VOLUME /var/www/html', 'CMD ["/bin/wordpress"]'];
      await build(`wordpress:${release}`, ...instructions);
    }
    await importMariadb(socket, 'mariadb');
  } finally {
    await rm(directory, { recursive: true });
  }
}

/**
 * Returns the files of a release by path. The responses name the release of each service in a header. The data is in a
 * named volume and in a directory of the project, because both are common.
 */
export function wordpressProject(release: WordpressRelease): Record<string, string> {
  return {
    '.gitignore': '/html\n/.env\n',
    '.env': 'DB_PASSWORD=secret\n',
    'compose.yaml': `x-ruche:
  standby: 10s
  backup: "* * * * *"
services:
  db:
    image: mariadb
    restart: always
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: $DB_PASSWORD
      MARIADB_ROOT_PASSWORD: $DB_PASSWORD
      RELEASE: ${Math.min(release, 2)}
    volumes: [db:/data]
  wordpress:
    image: wordpress:${release}
    restart: always
    env_file: .env
    depends_on: [db]
    volumes:
      - ./html:/var/www/html
      - ./wp-config.php:/var/www/html/wp-config.php:ro
  nginx:
    image: nginx
    restart: always
    depends_on: [wordpress]
    volumes:
      - ./nginx:/etc/nginx/conf.d
      - ./html:/var/www/html:ro
    deploy:
      labels: {ruche.http.host: blog.test, ruche.http.port: "80"}
volumes:
  db:
`,
    'nginx/wordpress.conf': `server {
  listen 80;
  root /var/www/html;
  index index.php;
  add_header X-Nginx ${release};
  location ~ [.]php$ { include fastcgi.conf; fastcgi_pass wordpress:9000; }
}`,
    'wp-config.php': `<?php
define('DB_HOST', 'db');
define('DB_NAME', 'wordpress');
define('DB_USER', 'wordpress');
define('DB_PASSWORD', getenv('DB_PASSWORD'));
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
if ($_SERVER['HTTP_X_FORWARDED_PROTO'] === 'https') $_SERVER['HTTPS'] = 'on';
header('X-WordPress: ' . getenv('VERSION'));
$table_prefix = 'wp_';
require_once ABSPATH . 'wp-settings.php';`,
  };
}
