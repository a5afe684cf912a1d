// An image with Debian 12's RabbitMQ and the command-line clients of librabbitmq.
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rootArchive } from './busybox.ts';
import { succeed, succeedOnline } from './command.ts';

const ERLANG_PARTS =
  'asn1 base crypto eldap inets mnesia os-mon parsetools public-key runtime-tools ssl syntax-tools tools xmerl';
const PACKAGES = [
  'rabbitmq-server',
  'amqp-tools',
  'librabbitmq4',
  ...ERLANG_PARTS.split(' ').map((part) => `erlang-${part}`),
];

/** The packages are only unpacked, because installing them would start a broker on this machine. */
const BUILD_SCRIPT = `cd "$1"
tar -C root -xf -
apt-get download -qq ${PACKAGES.join(' ')}
for package in *.deb; do dpkg-deb --extract "$package" root; done
programs=$(find root/usr/lib/erlang/erts-*/bin root/usr/lib/erlang/lib/*/priv root/usr/bin/amqp-get -type f)
libraries=$(ldd $programs root/usr/lib/*/librabbitmq.so.4 2>/dev/null | sed -n 's|.*[[:space:]]\\(/[^ ]*\\) (0x.*|\\1|p' | sort -u)
cp -L --parents $libraries root
tar -C root -cf root.tar .`;

/** As in the official image, the data is in `/var/lib/rabbitmq`, and the name of the node is `rabbit@HOSTNAME`. */
const INSTRUCTIONS = [
  'ENV PATH=/usr/lib/rabbitmq/bin:/usr/bin:/bin HOME=/var/lib/rabbitmq RABBITMQ_LOGS=-',
  'CMD ["rabbitmq-server"]',
];

/** Imports the image `rabbitmq` at `socket`. */
export async function importRabbitmq(socket: string): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-rabbitmq-'));
  try {
    await mkdir(join(directory, 'root'));
    await succeedOnline('sh', ['-ec', BUILD_SCRIPT, 'sh', directory], { input: await rootArchive() });
    const changes = INSTRUCTIONS.flatMap((instruction) => ['--change', instruction]);
    await succeed('docker', ['-H', `unix://${socket}`, 'import', ...changes, join(directory, 'root.tar'), 'rabbitmq']);
  } finally {
    await rm(directory, { recursive: true });
  }
}
