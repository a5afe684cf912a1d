import { chown } from 'node:fs/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run, until } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { type Dockerd, requiresDockerd, startDockerd } from '../../support/dockerd.ts';
import { OwnNetwork } from '../../support/network.ts';
import { untilRunning } from '../../support/services.ts';

/** Debian's `nobody` and `nogroup`. */
const NOBODY = 65_534;

describe('daemons without root, on a Docker Engine that their user may use', requiresDockerd, () => {
  let networks: readonly OwnNetwork[] = [];
  let dockerd: Dockerd;
  const daemons: Daemon[] = [];
  beforeAll(async () => {
    networks = await OwnNetwork.makeWired(2);
    const [first] = networks;
    if (first === undefined) throw new Error('no network was made');
    dockerd = await startDockerd('noroot', first);
    await chown(dockerd.directory, NOBODY, NOBODY);
    await chown(dockerd.socket, NOBODY, NOBODY);
    // The second one reaches no container of the engine: it has no tasks.
    for (const [at, network] of networks.slice(0, 2).entries()) {
      const configuration = { group: 'nogroup', hostname: `node${at + 1}` };
      const engine = { engine: 'docker', dockerSocket: dockerd.socket } as const;
      daemons.push(await Daemon.start({ ...engine, network, user: NOBODY, configuration }));
    }
    const [manager, worker] = daemons;
    await manager?.initSwarm();
    const token = (await manager?.dockerOk(['swarm', 'join-token', '-q', 'worker'])) ?? '';
    await worker?.dockerOk(['swarm', 'join', '--token', token, manager?.address ?? '']);
  }, 120_000);
  afterAll(async () => {
    for (const daemon of daemons.reverse()) await daemon.dispose();
    await dockerd?.stop();
    for (const network of networks) await network.dispose();
  }, 120_000);

  test('published ports answer on all of them, also while a daemon is away; overlay networks are refused, with the reason', async () => {
    const [manager] = daemons;
    if (manager === undefined) throw new Error('no daemon');
    const create = (name: string, ...flags: readonly string[]) =>
      manager.dockerOk([
        ...['service', 'create', '-q', '-d', '--no-resolve-image', '--constraint', 'node.hostname==node1'],
        ...['--name', name, ...flags, 'busybox', 'sh', '-c'],
        `trap 'exit 0' TERM; nc -ll -p 80 -e sh -c 'read x; echo ${name} heard $x' & wait`,
      ]);
    const ask = async (host: string) => {
      const [program = '', ...wire] = networks.at(-1)?.entry ?? [];
      return (await run(program, [...wire, 'busybox', 'nc', '-w', '3', host, '8080'], { input: 'hello\n' })).stdout;
    };
    await create('web', '-p', '8080:80', '-p', '81:80');
    await untilRunning(manager, 'web');
    for (const host of ['198.51.100.1', '198.51.100.2'])
      await until(`${host} answers`, async () => (await ask(host)) === 'web heard hello\n');
    const errors = (name: string) => manager.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.Error}}', name]);
    await until('its task says which port it has not', async () =>
      /81\/tcp is closed on node\d and 1 more/.test(await errors('web')),
    );

    await manager.dockerOk(['network', 'create', '-d', 'overlay', 'front']);
    await create('inner', '--network', 'front');
    await until('its task says why it waits', async () =>
      (await errors('inner')).includes('no networks of the swarm, for want of root or nft, on '),
    );

    await manager.kill();
    expect(await ask('198.51.100.1')).toBe('web heard hello\n');
    expect(await ask('198.51.100.2')).toBe('web heard hello\n');
    await manager.launch();
  });
});
