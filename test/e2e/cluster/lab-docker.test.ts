import { expect, onTestFinished, test } from 'vitest';
import { findLab, hostPaths } from '../../../src/lab/index.ts';
import { importBusybox } from '../../support/busybox.ts';
import { waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { lab, labMarkers, labOk } from '../../support/lab.ts';
import { expectNoLabLeftovers } from '../../support/lab-leftovers.ts';
import { COMMAND_TIMEOUT_MS } from '../../support/timing.ts';

const name = `docker-${process.pid}`;
const slow = { timeoutMs: COMMAND_TIMEOUT_MS };
const onManager = (command: string) => ['exec', '--lab', name, 'node1', ...command.split(' ')];

test('a lab of Docker Engines runs services, survives a power failure and leaves nothing behind', {
  ...requiresDockerd,
}, async () => {
  await labOk(['up', '--lab', name, '--engine', 'docker', '--managers', '1', '--workers', '1'], slow);
  const markers = await labMarkers(name);
  onTestFinished(async () => {
    await labOk(['down', '--lab', name]);
    await expectNoLabLeftovers(markers);
  });
  const { dockerSocket } = hostPaths(await findLab(name), { name: 'node2' });
  await importBusybox({ socket: dockerSocket });
  const flags = '-qd --no-resolve-image --name web --constraint node.role==worker -p 21980:80';
  await labOk(onManager(`docker service create ${flags} busybox httpd -f -h /etc`));
  const responds = async () =>
    (await lab(onManager('curl -s -m 2 --noproxy * 127.0.0.1:21980/passwd'))).stdout.startsWith('root:');
  await waitFor('the service responds', responds);
  expect(await labOk(onManager(`docker -H unix://${dockerSocket} ps`))).toContain('web.1.');
  await labOk(['kill', '--lab', name, 'node2']);
  expect(await responds()).toBe(false);
  await labOk(['start', '--lab', name, 'node2'], slow);
  await waitFor('the service responds again', responds);
});

test.each([
  [['--engine', 'podman'], 'embedded or docker'],
  [['--engine', 'docker', '--keep-images'], 'remove either --keep-images or --engine docker'],
  [['--separate-images', '--keep-images'], 'remove either --keep-images or --separate-images'],
])('lab up rejects %j', requiresDockerd, async (flags, message) => {
  expect((await lab(['up', '--lab', name, ...flags])).stderr).toContain(message);
});
