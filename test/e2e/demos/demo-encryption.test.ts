import { afterAll, beforeAll, expect, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { Cluster } from '../../support/cluster.ts';
import { waitFor } from '../../support/command.ts';
import { capturePackets } from '../../support/packet-capture.ts';
import { waitForReplicas } from '../../support/services.ts';

/** A server that responds with its hostname, for the talks' demo of capturing packets between two nodes. */
const serverScript = 'trap "exit 0" TERM; while :; do echo "$HOSTNAME" | nc -l -p 80 > /dev/null & wait $!; done';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ workers: 1, heartbeat: 'long', isolateNetworks: true });
  await importImages(cluster.node('node2'), { 'web:1': [`CMD ${JSON.stringify(['sh', '-c', serverScript])}`] });
});
afterAll(() => cluster?.dispose());

const docker = (line: string) => cluster.docker(...line.split(' '));
const create = 'service create --detach --no-resolve-image';

test('a packet capture can read overlay traffic unless the network is encrypted', async () => {
  await docker('network create --driver overlay --attachable insecure');
  await docker('network create --driver overlay --attachable --opt encrypted secure');
  const serverFlags = '--constraint node.hostname==node2 --hostname';
  await docker(`${create} --name open --network insecure ${serverFlags} plaintext-marker web:1`);
  await docker(`${create} --name closed --network secure ${serverFlags} encrypted-marker web:1`);
  const clientFlags = '--constraint node.hostname==node1';
  await docker(`${create} --name client --network insecure --network secure ${clientFlags} busybox sleep 1000`);
  for (const name of ['open', 'closed', 'client']) await waitForReplicas(cluster.manager, name);
  const client = await docker('ps -q --filter name=client');
  const query = async (name: string) =>
    (await cluster.manager.docker(['exec', client, 'nc', '-w', '2', name, '80'])).stdout;
  const captureUntil = await capturePackets(cluster.bridgeNsenterArgs, 'p1');
  await waitFor(
    'the service on the encrypted network responds',
    async () => (await query('closed')) === 'encrypted-marker\n',
  );
  // The tunnels keep working while the daemon is stopped, and the restarted daemon uses the same keys.
  const { workers } = cluster;
  for (const worker of workers) await worker.stop();
  expect(await query('closed')).toBe('encrypted-marker\n');
  for (const worker of workers) await worker.launch();
  expect(await query('closed')).toBe('encrypted-marker\n');
  await waitFor(
    'the service on the unencrypted network responds',
    async () => (await query('open')) === 'plaintext-marker\n',
  );
  expect(await captureUntil('plaintext-marker')).not.toContain('encrypted-marker');
});
