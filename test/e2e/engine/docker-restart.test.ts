import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ownerOf } from '../../../src/node/runtime/embedded/embedded.ts';
import { Cluster } from '../../support/cluster.ts';
import { run, succeed, until } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { untilRunning } from '../../support/services.ts';

const NAMESPACES = '/run/netns';
/** Each takes a process of its own: together far longer than a daemon needs to take networks away. */
const ROUNDS = 50;

describe('a manager on a Docker Engine that starts again', requiresDockerd, () => {
  let cluster: Cluster;
  const docker = (...args: string[]) => cluster.docker(...args);
  const ask = async (port: string) =>
    (await run('nsenter', [...cluster.wire, 'busybox', 'nc', '-w', '10', '198.51.100.1', port], { input: '' })).stdout;
  const answers = async () => [await ask('8080'), await ask('8090')].join('');
  const both = 'here\nhere\n';

  async function namespaces(kind: 'net' | 'c'): Promise<readonly string[]> {
    const prefix = `${ownerOf(join(cluster.manager.directory, 'state'))}-${kind}-`;
    return (await readdir(NAMESPACES)).filter((name) => name.startsWith(prefix));
  }

  beforeAll(async () => {
    cluster = await Cluster.start({ workers: 0, isWired: true, hasDockerNode: true });
    await docker('swarm', 'update', '--dispatcher-heartbeat', '20s');
    await docker('network', 'create', '-d', 'overlay', 'front');
    await docker(
      ...['service', 'create', '-q', '-d', '--no-resolve-image', '--network', 'front', '--name', 'web'],
      ...['--stop-signal', 'KILL', '--publish', '8080:80', '--publish', 'mode=host,published=8090,target=80'],
      ...['busybox', 'nc', '-ll', '-p', '80', '-e', 'echo', 'here'],
    );
    await untilRunning(cluster.manager, 'web');
    await until('both ports answer', async () => (await answers()) === both);
  }, 120_000);
  afterAll(() => cluster?.dispose(), 120_000);

  test('leaves traffic flowing while it is locked, and goes on with the same networks', async () => {
    const { manager } = cluster;
    const sandboxes = async () =>
      Promise.all((await namespaces('net')).map(async (name) => [name, (await stat(join(NAMESPACES, name))).ino]));
    const before = await sandboxes();
    expect(before).toHaveLength(2);
    await docker('swarm', 'update', '--autolock');
    const unlockKey = await docker('swarm', 'unlock-key', '-q');
    await until('the container is found', async () => (await namespaces('c')).length === 1);
    await manager.stop();
    for (const name of await namespaces('c')) await succeed('ip', ['netns', 'delete', name]);
    await manager.launch();
    await until('the container is found again', async () => (await namespaces('c')).length === 1);
    expect(await docker('info', '--format', '{{.Swarm.LocalNodeState}}')).toBe('locked');
    for (let round = 0; round < ROUNDS; round++) expect(await answers()).toBe(both);
    await manager.dockerOk(['swarm', 'unlock'], { input: `${unlockKey}\n` });
    for (let round = 0; round < ROUNDS; round++) expect(await answers()).toBe(both);
    expect(await sandboxes()).toEqual(before);
  }, 120_000);

  test('takes away the networks of a swarm of which it is no member any more', async () => {
    const { manager } = cluster;
    await manager.stop();
    await rm(join(manager.directory, 'state', 'swarm'), { recursive: true });
    await manager.launch();
    await until('no sandbox is left', async () => (await namespaces('net')).length === 0);
    await docker('rm', '-f', await docker('ps', '-q'));
    const overlays = () => docker('network', 'ls', '-q', '--filter', 'label=ruche.network');
    await until('the engine has none of them', async () => (await overlays()) === '');
  }, 120_000);
});
