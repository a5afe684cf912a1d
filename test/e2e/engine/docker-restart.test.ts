import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ownerName } from '../../../src/node/runtime/owner-name.ts';
import { Cluster } from '../../support/cluster.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { waitForReplicas } from '../../support/services.ts';

const NAMESPACES = '/run/netns';
/**
 * Each round spawns processes, so all rounds together take much longer than a daemon would need to remove the networks.
 */
const ROUNDS = 50;

describe('restarting a manager that uses a Docker Engine', requiresDockerd, () => {
  let cluster: Cluster;
  const docker = (...args: string[]) => cluster.docker(...args);
  const request = async (port: string) =>
    (
      await run('nsenter', [...cluster.bridgeNsenterArgs, 'busybox', 'nc', '-w', '10', '198.51.100.1', port], {
        input: '',
      })
    ).stdout;
  const requestBothPorts = async () => [await request('8080'), await request('8090')].join('');
  const expectedResponses = 'here\nhere\n';

  async function listNamespaces(kind: 'net' | 'c'): Promise<readonly string[]> {
    const prefix = `${ownerName(join(cluster.manager.directory, 'state'))}-${kind}-`;
    return (await readdir(NAMESPACES)).filter((name) => name.startsWith(prefix));
  }

  beforeAll(async () => {
    cluster = await Cluster.start({ workers: 0, heartbeat: 'long', isolateNetworks: true, hasDockerNode: true });
    await docker('network', 'create', '-d', 'overlay', 'front');
    await docker(
      ...['service', 'create', '-q', '-d', '--no-resolve-image', '--network', 'front', '--name', 'web'],
      ...['--stop-signal', 'KILL', '--publish', '8080:80', '--publish', 'mode=host,published=8090,target=80'],
      ...['busybox', 'nc', '-ll', '-p', '80', '-e', 'echo', 'here'],
    );
    await waitForReplicas(cluster.manager, 'web');
    await waitFor('both ports respond', async () => (await requestBothPorts()) === expectedResponses);
  });
  afterAll(() => cluster?.dispose());

  test('keeps traffic flowing while the swarm is locked, and reuses the same networks after unlocking', async () => {
    const { manager } = cluster;
    const sandboxes = async () =>
      Promise.all((await listNamespaces('net')).map(async (name) => [name, (await stat(join(NAMESPACES, name))).ino]));
    const before = await sandboxes();
    expect(before).toHaveLength(2);
    await docker('swarm', 'update', '--autolock');
    const unlockKey = await docker('swarm', 'unlock-key', '-q');
    await waitFor("the container's namespace is registered", async () => (await listNamespaces('c')).length === 1);
    await manager.stop();
    for (const name of await listNamespaces('c')) await succeed('ip', ['netns', 'delete', name]);
    await manager.launch();
    await waitFor(
      "the container's namespace is registered again",
      async () => (await listNamespaces('c')).length === 1,
    );
    expect(await docker('info', '--format', '{{.Swarm.LocalNodeState}}')).toBe('locked');
    for (let round = 0; round < ROUNDS; round++) expect(await requestBothPorts()).toBe(expectedResponses);
    await manager.dockerOk(['swarm', 'unlock'], { input: `${unlockKey}\n` });
    for (let round = 0; round < ROUNDS; round++) expect(await requestBothPorts()).toBe(expectedResponses);
    expect(await sandboxes()).toEqual(before);
  });

  test("removes the swarm's networks when the node is no longer a member", async () => {
    const { manager } = cluster;
    await manager.stop();
    await rm(join(manager.directory, 'state', 'swarm'), { recursive: true });
    await manager.launch();
    await waitFor('all sandboxes are removed', async () => (await listNamespaces('net')).length === 0);
    await docker('rm', '-f', await docker('ps', '-q'));
    const overlays = () => docker('network', 'ls', '-q', '--filter', 'label=ruche.network');
    await waitFor('the engine has no overlay networks', async () => (await overlays()) === '');
  });
});
