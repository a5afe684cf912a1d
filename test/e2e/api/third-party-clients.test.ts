// Requests that SDKs and management tools make, and that the docker CLI does not.
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { requiresDockerd } from '../../support/dockerd.ts';

describe('a manager with the embedded engine and a worker with a Docker Engine', requiresDockerd, () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await Cluster.start({ workers: 1, heartbeat: 'long', isolateNetworks: true, hasDockerNode: true });
    await cluster.docker(...'network create --driver overlay --attachable shared'.split(' '));
  });
  afterAll(() => cluster?.dispose());

  test('reports the Docker version whose API it serves, and its own version', async () => {
    const dockerVersion = expect.stringMatching(/^28\.3\.0\+ruche\.\d+-\d+-\d+[^.]*$/);
    const { Components, ...version } = (await cluster.manager.get('/version')).body as { Components: unknown[] };
    // A host with crun lists that last.
    expect({ ...version, Components: Components.slice(0, 3) }).toMatchObject({
      Version: dockerVersion,
      Platform: { Name: expect.stringMatching(/^Ruche \d/) },
      Components: [{ Name: 'Engine', Version: dockerVersion }, { Name: 'Ruche' }, { Name: 'runc' }],
    });
    expect((await cluster.manager.get('/info')).body).toMatchObject({
      ServerVersion: dockerVersion,
      RegistryConfig: { IndexConfigs: { 'docker.io': { Official: true } }, Mirrors: [] },
    });
    expect(await cluster.docker('info')).toMatch(/Insecure Registries:[\s\S]*127\.0\.0\.0\/8/);
    expect(await cluster.docker('node', 'inspect', 'self', '-f', '{{.Description.Engine.EngineVersion}}')).toMatch(
      /^28\.3\.0\+ruche\.\d+\.\d+\.\d+/,
    );
  });

  test('lists networks with a trailing slash, and finds a network only in its scope', async () => {
    expect((await cluster.manager.get('/networks/')).body).toContainEqual(expect.objectContaining({ Name: 'shared' }));
    const statuses = {
      'shared?scope=swarm': 200,
      'shared?scope=global': 404,
      'host?scope=local': 200,
      'host?scope=global': 404,
    };
    for (const [path, status] of Object.entries(statuses))
      expect((await cluster.manager.get(`/networks/${path}`)).status, path).toBe(status);
  });

  test.each(['node1', 'node2'])(
    'adds an alias to a created container that is already on the network (%s)',
    async (node) => {
      const docker = (line: string) => cluster.node(node).dockerOk(line.split(' '));
      await docker(`create --name on-${node} --network shared --stop-timeout 0 busybox sleep 9999`);
      await docker(`network connect --alias alias-${node} shared on-${node}`);
      await docker(`start on-${node}`);
      await expect.poll(() => docker(`exec on-${node} ping -c1 -W1 alias-${node}`)).toContain('1 packets received');
    },
  );

  test('rejects a bridge network with the name of an overlay network', async () => {
    for (const node of ['node1', 'node2'])
      await expect(cluster.node(node).dockerOk(['network', 'create', 'shared'])).rejects.toThrow(/already exists/);
  });

  test('gives each task of a replicated job its slot number', async () => {
    const flags = '--name shards --mode replicated-job --replicas 2 --env SLOT={{.Task.Slot}} --no-resolve-image -q';
    await cluster.docker(...`service create ${flags} busybox sh -c`.split(' '), 'echo $SLOT');
    expect((await cluster.docker('service', 'logs', '--raw', 'shards')).split('\n').sort()).toEqual(['0', '1']);
  });
});
