import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run, until } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { startNetworkPlugin } from '../../support/network-plugin.ts';
import { tapWire } from '../../support/packet-capture.ts';
import { untilRunning } from '../../support/services.ts';

/** Says who answers, and whose address it sees. */
const WEB = `trap 'exit 0' TERM; nc -ll -p 80 -e sh -c 'echo $HOSTNAME; netstat -tn | grep :80' & wait`;
/** What a program finds that does not wait. */
const EAGER = `ip -o -4 address show eth0; nc -w 5 web 80; trap 'exit 0' TERM; sleep 9999 & wait`;

describe('networks of the swarm on a Docker Engine, beside a node without one', requiresDockerd, () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await Cluster.start({ workers: 1, isWired: true, hasDockerNode: true });
    // A daemon that is killed here may need more than the usual 3 s to be back, and its tasks are not to be replaced meanwhile.
    await cluster.docker('swarm', 'update', '--dispatcher-heartbeat', '20s');
  }, 120_000);
  afterAll(() => cluster?.dispose(), 120_000);

  const docker = (...args: string[]) => cluster.docker(...args);
  const create = (name: string, script: string, ...flags: string[]) =>
    docker(
      ...['service', 'create', '-q', '-d', '--no-resolve-image', '--network', 'front', '--name', name],
      // What does not listen to another signal would be waited for whenever the engine stops it.
      ...['--stop-signal', 'KILL'],
      ...flags,
      'busybox',
      'sh',
      '-c',
      script,
    );
  const askedFrom = async (place: readonly string[], address: string, port = '8080') =>
    (await run('nsenter', [...place, 'busybox', 'nc', '-w', '2', address, port], { input: '' })).stdout;

  const engine = () => {
    if (cluster.dockerd === undefined) throw new Error('there is an engine');
    return cluster.dockerd;
  };
  /** On the node without one, in an attachable network. */
  const innerTask = () => docker('ps', '-q', '--filter', 'name=inner');

  /** Who answers, out of some calls, and the last of their words. */
  async function answering(ask: () => Promise<string>) {
    const answers: string[] = [];
    for (let call = 0; call < 6; call++) answers.push(await ask());
    return { hosts: new Set(answers.map((answer) => answer.split('\n')[0]).filter((host) => host !== '')), answers };
  }

  test('a task is in its networks from its first instruction, and published ports show the client’s address', async () => {
    await docker('network', 'create', '-d', 'overlay', 'front');
    await create(
      'web',
      WEB,
      '--mode',
      'global',
      '--publish',
      '8080:80',
      '--publish',
      'mode=host,published=8090,target=80',
    );
    await untilRunning(cluster.manager, 'web', 2);
    // Name servers of one's own are for the names of others.
    await create('eager', EAGER, '--mode', 'global', '--dns', '192.0.2.53', '--dns-option', 'ndots:2');
    await untilRunning(cluster.manager, 'eager', 2);
    const said = await until('both have an answer', async () => {
      const logs = await docker('service', 'logs', '--raw', 'eager');
      return logs.split('\n').filter((line) => line.includes('tcp')).length === 2 && logs;
    });
    expect(said.split('\n').filter((line) => line.includes('inet 10.0.1.'))).toHaveLength(2);
    for (const host of ['198.51.100.1', '198.51.100.2']) {
      const { hosts, answers } = await answering(() => askedFrom(cluster.wire, host));
      expect(hosts.size).toBe(2);
      for (const answer of answers.filter((one) => one !== '')) expect(answer).toContain('198.51.100.100:');
    }
  });

  test('a worker shows its own end beside its containers', async () => {
    for (const network of ['ingress', 'front']) {
      const names = ['network', 'inspect', network, '--format', '{{range .Containers}}{{println .Name}}{{end}}'];
      const shown = (await cluster.node('node2').dockerOk(names)).split('\n');
      expect(shown).toEqual(expect.arrayContaining([`${network}-endpoint`, expect.stringMatching(/^web\./)]));
    }
  });

  test('a port of the node alone leads to its own task there, also after a restart of the daemon', async () => {
    const node = cluster.node('node2');
    const task = await node.dockerOk(['ps', '-q', '--filter', 'name=web[.]']);
    const ask = () => askedFrom(cluster.wire, '198.51.100.2', '8090');
    expect(await ask()).toMatch(new RegExp(`^${task}\n.*198\\.51\\.100\\.100:`, 's'));
    expect(await docker('service', 'ps', '--format', '{{.Ports}}', 'web')).toContain('*:8090->80/tcp');
    await node.kill();
    await node.launch();
    // A change of the networks there: what the node holds is planned anew.
    await create('late', WEB, '--constraint', 'node.hostname==node2', '--publish', 'mode=host,target=80');
    await untilRunning(cluster.manager, 'late');
    expect(await ask()).toContain(task);
  });

  test('a network that each node has for itself is made by the engine, with the settings of that node', async () => {
    const node = cluster.node('node2');
    const [name, config] = ['lan', 'lan-config'];
    await docker('network', 'create', '-d', 'macvlan', '--scope', 'swarm', '--config-from', config, 'vlan');
    const service = [
      'service',
      'create',
      '-q',
      '-d',
      '--no-resolve-image',
      '--network',
      'vlan',
      '--restart-delay',
      '1s',
      '--name',
      name,
    ];
    await docker(...service, 'busybox', 'sh', '-c', WEB);
    await until('the task says what its node lacks', async () =>
      (await docker('service', 'ps', '--no-trunc', '--format', '{{.Error}}', name)).includes(`network "${config}"`),
    );
    const range = ['--subnet', '198.51.100.0/24', '--ip-range', '198.51.100.192/28', '-o', 'parent=eth0'];
    await node.dockerOk(['network', 'create', '--config-only', ...range, config]);
    await untilRunning(cluster.manager, name);
    const id = (await node.dockerOk(['ps', '-q', '--filter', `name=${name}`])).trim();
    const address = '{{.NetworkSettings.Networks.vlan.IPAddress}}';
    const own = await node.dockerOk(['inspect', '--format', address, id]);
    expect(await askedFrom(cluster.wire, own, '80')).toContain('198.51.100.100:');
    expect(await node.dockerOk(['exec', id, 'ping', '-c1', '-W5', name])).toContain(own);
    await docker('service', 'rm', name);
    const names = () => node.dockerOk(['network', 'ls', '--format', '{{.Name}}']);
    await until('the engine has it no more', async () => !(await names()).split('\n').includes('vlan'));
  });

  test('containers started by hand are on attachable networks, with an address of the cluster as long as they run', async () => {
    const node = cluster.node('node2');
    const attached = async () => {
      const filters = encodeURIComponent(JSON.stringify({ runtime: ['attachment'] }));
      const tasks = (await cluster.manager.get(`/tasks?filters=${filters}`)).body as ReadonlyArray<{
        Status: { State: string };
      }>;
      return tasks.filter(({ Status }) => Status.State === 'running').length;
    };
    const subnets = ['--subnet', '10.88.0.0/24', '--ipv6', '--subnet', 'fd88::/64'];
    await docker('network', 'create', '-d', 'overlay', '--attachable', ...subnets, 'open');
    await create('inner', WEB, '--network', 'open', '--constraint', 'node.hostname==node1');
    await untilRunning(cluster.manager, 'inner');
    expect(
      await node.dockerOk([
        'run',
        '--rm',
        '--network',
        'open',
        '--dns',
        '192.0.2.53',
        'busybox',
        'nc',
        '-w',
        '5',
        'inner',
        '80',
      ]),
    ).toContain(':80');
    const sleeping = ['busybox', 'sleep', '1000'];
    await node.dockerOk(['run', '-d', '--name', 'chosen', '--network', 'open', '--ip', '10.88.0.77', ...sleeping]);
    await node.dockerOk(['run', '-d', '--name', 'joined', '--dns', '192.0.2.53', ...sleeping]);
    await node.dockerOk(['network', 'connect', '--alias', 'friend', '--ip6', 'fd88::99', 'open', 'joined']);
    await node.dockerOk(['exec', 'joined', 'ping', '-c1', '-W5', '10.88.0.77']);
    expect(await attached()).toBe(2);
    await until('who was connected later finds services by name', async () =>
      (await node.docker(['exec', 'joined', 'timeout', '3', 'nc', 'inner', '80'])).stdout.includes(':80'),
    );
    // Its address rests for everybody else.
    await node.dockerOk(['restart', '-t', '0', 'chosen']);
    await node.dockerOk(['exec', 'joined', 'ping', '-c1', '-W5', '10.88.0.77']);
    const task = await innerTask();
    const id = (await node.dockerOk(['ps', '-q', '--filter', 'name=joined'])).trim();
    for (const name of ['joined', 'friend', id])
      await until(`${name} is found`, async () => {
        const found = await cluster.manager.docker(['exec', task, 'ping', '-6', '-c1', '-W5', name]);
        return found.stdout.includes('fd88::99');
      });
    expect(await docker('node', 'ps', 'node2', '--format', '{{.Name}}')).not.toContain('chosen');
    const taken = await node.docker(['run', '--rm', '--network', 'open', '--ip', '10.88.0.77', 'busybox', 'true']);
    expect(taken.stderr).toContain('Address already in use');
    const closed = await node.docker(['run', '--rm', '--network', 'front', 'busybox', 'true']);
    expect(closed.stderr).toContain('network front not manually attachable');
    await node.dockerOk(['network', 'disconnect', 'open', 'joined']);
    // Its questions go where they went before.
    const inside = ['-n', '-t', await node.dockerOk(['inspect', '-f', '{{.State.Pid}}', 'joined'])];
    const script =
      'ip address add 192.0.2.53 dev lo; echo | socat -u - UDP:192.0.2.53:53,sp=5300; conntrack -L -p udp --sport 5300';
    expect((await run('nsenter', [...inside, 'sh', '-ec', script])).stdout).toContain('[UNREPLIED] src=192.0.2.53');
    await node.dockerOk(['rm', '-f', 'chosen', 'joined']);
    expect(await attached()).toBe(0);
    const here = await docker('network', 'inspect', 'open', '--format', '{{range .Containers}}{{.Name}} {{end}}');
    expect(here).toMatch(/^inner\.1\.\w+ open-endpoint$/);
  });

  test('what a container started by hand says in an encrypted network is not read on the wire', async () => {
    await docker('network', 'create', '-d', 'overlay', '--attachable', '--opt', 'encrypted', 'secure');
    await docker('network', 'create', '-d', 'overlay', '--attachable', 'insecure');
    const echo = `trap 'exit 0' TERM; nc -ll -p 80 -e head -n 1 & wait`;
    await create('echo', echo, '--network', 'secure', '--network', 'insecure', '--constraint', 'node.hostname==node1');
    await untilRunning(cluster.manager, 'echo');
    const heard = await tapWire(cluster.wire, 'p1');
    for (const [network, words] of [
      ['secure', 'said-secretly'],
      ['insecure', 'said-openly'],
    ] as const) {
      const say = `until echo ${words} | nc -w 2 echo 80 | grep ${words}; do sleep 0.2; done`;
      expect(
        await cluster.node('node2').dockerOk(['run', '--rm', '--network', network, 'busybox', 'sh', '-c', say]),
      ).toBe(words);
    }
    expect(await heard('said-openly')).not.toContain('said-secretly');
  });

  test('an engine that restarts leaves traffic flowing under live-restore; without it tasks fail, say why and come back', async () => {
    const dockerd = engine();
    const restart = async (isLive: boolean) => {
      await writeFile(join(dockerd.directory, 'daemon.json'), JSON.stringify({ 'live-restore': isLive }));
      await dockerd.crash();
      await dockerd.restart();
    };
    await create('steady', 'sleep 9999', '--constraint', 'node.hostname==node2');
    await untilRunning(cluster.manager, 'steady');
    const byHand = ['run', '-d', '--name', 'kept', '--restart', 'always', '--network', 'open', '--ip', '10.88.0.78'];
    await cluster.node('node2').dockerOk([...byHand, '--stop-signal', 'KILL', 'busybox', 'sleep', '9999']);
    const ask = async (script: string) => docker('exec', await innerTask(), 'sh', '-c', script);
    await ask('ping -i 0.1 10.88.0.78 > /heard 2>&1 &');
    await restart(true);
    // Not by the count of ping itself, to which the question that is under way when it ends is lost.
    const answered = async () => [...(await ask('cat /heard')).matchAll(/seq=(\d+)/g)].map(([, at]) => Number(at));
    const untilRestart = (await answered()).length;
    await until('it is answered after the restart', async () => (await answered()).length > untilRestart + 1);
    await ask('killall ping');
    const all = await answered();
    expect(all).toEqual([...all.keys()]);
    const states = () => docker('service', 'ps', 'steady', '--format', '{{.CurrentState}} {{.Error}}');
    expect(await states()).toMatch(/^Running.*$/);
    await restart(false);
    await until('the task failed and another one runs', async () =>
      /^Running.*\nFailed.*non-zero exit \(137\)/.test(await states()),
    );
    await ask('ping -c1 -W5 10.88.0.78');
  });

  test('engine and daemon start together as at a boot, neither waits for the other, and containers by hand come back', async () => {
    const [dockerd, node, inner] = [engine(), cluster.node('node2'), await innerTask()];
    await node.kill();
    await dockerd.crash();
    await Promise.all([dockerd.restart(), node.launch()]);
    await until('the container by hand is back', async () =>
      (await cluster.manager.docker(['exec', inner, 'ping', '-c1', '-W1', '10.88.0.78'])).stdout.includes(' 0% packet'),
    );
  });

  test('a task is on a network of a plugin that one engine has, which gets its options', {
    timeout: 120_000,
  }, async () => {
    const node = cluster.node('node2');
    const plugin = await startNetworkPlugin(cluster.entryOf('node2'));
    onTestFinished(plugin.stop);
    // An engine tells of a plugin that it has not installed itself as long as one of its networks has it.
    await node.dockerOk(['network', 'create', '-d', plugin.name, 'first-use']);
    const options = ['--scope', 'swarm', '--subnet', '10.99.0.0/24', '--opt', 'colour=blue'];
    const plugins = () => docker('node', 'inspect', '--format', '{{.Description.Engine.Plugins}}', 'node2');
    await until('the swarm hears of it', async () => (await plugins()).includes(plugin.name), 45_000);
    await docker('network', 'create', '-d', plugin.name, ...options, 'foreign');
    const service = [
      'service',
      'create',
      '-q',
      '-d',
      '--no-resolve-image',
      '--stop-signal',
      'KILL',
      '--name',
      'plugged',
    ];
    await docker(...service, '--network', 'foreign', 'busybox', 'sleep', '9999');
    await cluster.untilPlaces('plugged', (places) => places.join() === 'node2', 45_000);
    const id = await node.dockerOk(['ps', '-q', '--filter', 'name=plugged']);
    expect(await node.dockerOk(['exec', id, 'ip', '-o', '-4', 'address', 'show', 'foreign0'])).toContain(
      'inet 10.99.0.',
    );
    expect(plugin.networks()).toEqual([{}, { colour: 'blue' }]);
    await docker('service', 'rm', 'plugged');
    await expect.poll(plugin.networks).toEqual([{}]);
    await node.dockerOk(['network', 'rm', 'first-use']);
  });
});
