import { chown } from 'node:fs/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { type Dockerd, requiresDockerd, startDockerd } from '../../support/dockerd.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { waitForReplicas } from '../../support/services.ts';

/** Debian's `nobody` and `nogroup`. */
const NOBODY = 65_534;

describe('non-root daemons with access to a Docker Engine', requiresDockerd, () => {
  let networks: readonly NetworkNamespace[] = [];
  let dockerd: Dockerd;
  const daemons: Daemon[] = [];
  beforeAll(async () => {
    networks = await NetworkNamespace.createBridged(2);
    const [first] = networks;
    if (first === undefined) throw new Error('no network namespace was created');
    dockerd = await startDockerd('noroot', first);
    await chown(dockerd.directory, NOBODY, NOBODY);
    await chown(dockerd.socket, NOBODY, NOBODY);
    // The second node cannot reach the engine's containers, so it gets no tasks.
    for (const [index, network] of networks.slice(0, 2).entries()) {
      const configuration = { group: 'nogroup', hostname: `node${index + 1}` };
      const engine = { engine: 'docker', dockerSocket: dockerd.socket } as const;
      daemons.push(await Daemon.start({ ...engine, network, user: NOBODY, configuration }));
    }
    const [manager, worker] = daemons;
    await manager?.initSwarm();
    const token = (await manager?.dockerOk(['swarm', 'join-token', '-q', 'worker'])) ?? '';
    await worker?.dockerOk(['swarm', 'join', '--token', token, manager?.address ?? '']);
  });
  afterAll(async () => {
    for (const daemon of daemons.reverse()) await daemon.dispose();
    await dockerd?.stop();
    for (const network of networks) await network.dispose();
  });

  test('serves published ports on all nodes even while a daemon is down, and reports that overlay networks are unavailable', async () => {
    const [manager] = daemons;
    if (manager === undefined) throw new Error('no daemon was started');
    const create = (name: string, ...flags: readonly string[]) =>
      manager.dockerOk([
        ...['service', 'create', '-q', '-d', '--no-resolve-image', '--constraint', 'node.hostname==node1'],
        ...['--name', name, ...flags, 'busybox', 'sh', '-c'],
        `trap 'exit 0' TERM; nc -ll -p 80 -e sh -c 'read x; echo ${name} received $x' & wait`,
      ]);
    const request = async (host: string) => {
      const [program = '', ...nsenterArgs] = networks.at(-1)?.nsenterPrefix ?? [];
      return (await run(program, [...nsenterArgs, 'busybox', 'nc', '-w', '3', host, '8080'], { input: 'hello\n' }))
        .stdout;
    };
    await create('web', '-p', '8080:80', '-p', '81:80');
    await waitForReplicas(manager, 'web');
    for (const host of ['198.51.100.1', '198.51.100.2'])
      await waitFor(`${host} responds`, async () => (await request(host)) === 'web received hello\n');
    const errors = (name: string) => manager.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.Error}}', name]);
    await waitFor('the task reports the port that cannot be published', async () =>
      /81\/tcp is closed on node\d and 1 more/.test(await errors('web')),
    );

    await manager.dockerOk(['network', 'create', '-d', 'overlay', 'front']);
    await create('inner', '--network', 'front');
    await waitFor('the task reports why it is pending', async () =>
      (await errors('inner')).includes('swarm networks unavailable without root and nft on '),
    );

    await manager.kill();
    expect(await request('198.51.100.1')).toBe('web received hello\n');
    expect(await request('198.51.100.2')).toBe('web received hello\n');
    await manager.launch();
  });
});
