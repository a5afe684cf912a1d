import { afterAll, beforeAll, expect, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/command.ts';
import { tapWire } from '../../support/packet-capture.ts';
import { untilRunning } from '../../support/services.ts';

/** The talks' listener on the wire between two nodes. A service answers with the name of its host. */
const answer = 'trap "exit 0" TERM; while :; do echo "$HOSTNAME" | nc -l -p 80 > /dev/null & wait $!; done';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ workers: 1, isWired: true });
  await importImages(cluster.node('node2'), { 'web:1': [`CMD ${JSON.stringify(['sh', '-c', answer])}`] });
}, 120_000);
afterAll(() => cluster?.dispose(), 120_000);

const docker = (line: string) => cluster.docker(...line.split(' '));
const create = 'service create --detach --no-resolve-image';

test('who listens on the wire reads what is said in a network, unless it is encrypted', async () => {
  await docker('network create --driver overlay --attachable insecure');
  await docker('network create --driver overlay --attachable --opt encrypted secure');
  const there = '--constraint node.hostname==node2 --hostname';
  await docker(`${create} --name open --network insecure ${there} said-openly web:1`);
  await docker(`${create} --name closed --network secure ${there} said-secretly web:1`);
  const here = '--constraint node.hostname==node1';
  await docker(`${create} --name client --network insecure --network secure ${here} busybox sleep 1000`);
  for (const name of ['open', 'closed', 'client']) await untilRunning(cluster.manager, name);
  const client = await docker('ps -q --filter name=client');
  const ask = async (name: string) =>
    (await cluster.manager.docker(['exec', client, 'nc', '-w', '2', name, '80'])).stdout;
  const heard = await tapWire(cluster.wire, 'p1');
  await until('closed answers', async () => (await ask('closed')) === 'said-secretly\n');
  // Tunnels go on without the daemon, and by the same keys with the next one.
  const { workers } = cluster;
  for (const worker of workers) await worker.stop();
  expect(await ask('closed')).toBe('said-secretly\n');
  for (const worker of workers) await worker.launch();
  expect(await ask('closed')).toBe('said-secretly\n');
  await until('open answers', async () => (await ask('open')) === 'said-openly\n');
  expect(await heard('said-openly')).not.toContain('said-secretly');
});
