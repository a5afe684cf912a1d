import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { assert } from '../../../src/base/index.ts';
import { Cluster } from '../../support/cluster.ts';
import { waitFor } from '../../support/command.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ workers: 1 });
});
afterAll(() => cluster?.dispose());

test('a manager rejects and logs a worker that advertises shell syntax as its address', async () => {
  const [worker] = cluster.workers;
  assert(worker !== undefined, 'the cluster has a worker');
  const storedAddress = () => cluster.docker('node', 'inspect', '--format', '{{.Status.Addr}}', 'node2');
  const address = await storedAddress();
  await worker.stop();
  const file = join(worker.directory, 'state/swarm/member.json');
  const member = JSON.parse(await readFile(file, 'utf8'));
  const hostile = { advertiseHost: '$(false)', advertiseInterface: undefined, usesObservedAddress: undefined };
  await writeFile(file, JSON.stringify({ ...member, ...hostile }));
  await worker.launch();
  await waitFor(
    'the manager logs the rejection',
    async () => /node rejected/.test(cluster.manager.output) && /must be an IP address/.test(cluster.manager.output),
  );
  expect(await storedAddress()).toBe(address);
});
