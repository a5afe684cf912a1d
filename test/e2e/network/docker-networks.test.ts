import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { startNetworkPlugin } from '../../support/network-plugin.ts';
import { capturePackets } from '../../support/packet-capture.ts';
import { waitForReplicas } from '../../support/services.ts';

/** A server script that responds with its hostname and the client address that it sees. */
const WEB = `trap 'exit 0' TERM; nc -ll -p 80 -e sh -c 'echo $HOSTNAME; netstat -tn | grep :80' & wait`;
/** A script that uses the network immediately after it starts. */
const EAGER = `ip -o -4 address show eth0; nc -w 5 web 80; trap 'exit 0' TERM; sleep 9999 & wait`;

describe(
  'swarm networks in a cluster with one Docker Engine node and one embedded engine node',
  requiresDockerd,
  () => {
    let cluster: Cluster;
    beforeAll(async () => {
      cluster = await Cluster.start({ workers: 1, heartbeat: 'long', isolateNetworks: true, hasDockerNode: true });
    });
    afterAll(() => cluster?.dispose());

    const docker = (...args: string[]) => cluster.docker(...args);
    const create = (name: string, script: string, ...flags: string[]) =>
      docker(
        ...['service', 'create', '-q', '-d', '--no-resolve-image', '--network', 'front', '--name', name],
        // Without this, the engine would wait out the grace period for every script that ignores SIGTERM.
        ...['--stop-signal', 'KILL'],
        ...flags,
        'busybox',
        'sh',
        '-c',
        script,
      );
    const requestFrom = async (nsenterArgs: readonly string[], address: string, port = '8080') =>
      (await run('nsenter', [...nsenterArgs, 'busybox', 'nc', '-w', '2', address, port], { input: '' })).stdout;

    const engine = () => {
      if (cluster.dockerd === undefined) throw new Error('the cluster has no dockerd');
      return cluster.dockerd;
    };
    /** Returns the container ID of the `inner` task, which runs on the embedded engine node in an attachable network. */
    const innerTask = () => docker('ps', '-q', '--filter', 'name=inner');

    /** Sends six requests and returns the responses and the set of hostnames that responded. */
    async function sampleResponses(request: () => Promise<string>) {
      const responses: string[] = [];
      for (let call = 0; call < 6; call++) responses.push(await request());
      return {
        hosts: new Set(responses.map((response) => response.split('\n')[0]).filter((host) => host !== '')),
        responses,
      };
    }

    test('attaches a task to its networks before it starts, and preserves the client address on published ports', async () => {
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
      await waitForReplicas(cluster.manager, 'web', 2);
      // Custom DNS servers are only used for external names, so service names must still resolve.
      await create('eager', EAGER, '--mode', 'global', '--dns', '192.0.2.53', '--dns-option', 'ndots:2');
      await waitForReplicas(cluster.manager, 'eager', 2);
      const output = await waitFor('both tasks have received a response', async () => {
        const logs = await docker('service', 'logs', '--raw', 'eager');
        return logs.split('\n').filter((line) => line.includes('tcp')).length === 2 && logs;
      });
      expect(output.split('\n').filter((line) => line.includes('inet 10.0.1.'))).toHaveLength(2);
      for (const host of ['198.51.100.1', '198.51.100.2']) {
        const { hosts, responses } = await sampleResponses(() => requestFrom(cluster.bridgeNsenterArgs, host));
        expect(hosts.size).toBe(2);
        for (const response of responses.filter((one) => one !== '')) expect(response).toContain('198.51.100.100:');
      }
    });

    test("network inspect on a worker lists the node's own endpoint along with its containers", async () => {
      for (const network of ['ingress', 'front']) {
        const names = ['network', 'inspect', network, '--format', '{{range .Containers}}{{println .Name}}{{end}}'];
        const containerNames = (await cluster.node('node2').dockerOk(names)).split('\n');
        expect(containerNames).toEqual(
          expect.arrayContaining([`${network}-endpoint`, expect.stringMatching(/^web\./)]),
        );
      }
    });

    test('routes a host-mode port to the local task, even after a daemon restart', async () => {
      const node = cluster.node('node2');
      const task = await node.dockerOk(['ps', '-q', '--filter', 'name=web[.]']);
      const request = () => requestFrom(cluster.bridgeNsenterArgs, '198.51.100.2', '8090');
      expect(await request()).toMatch(new RegExp(`^${task}\n.*198\\.51\\.100\\.100:`, 's'));
      expect(await docker('service', 'ps', '--format', '{{.Ports}}', 'web')).toContain('*:8090->80/tcp');
      await node.kill();
      await node.launch();
      // Change the networks on that node, which makes it recompute its network plan.
      await create('late', WEB, '--constraint', 'node.hostname==node2', '--publish', 'mode=host,target=80');
      await waitForReplicas(cluster.manager, 'late');
      expect(await request()).toContain(task);
    });

    test("creates a node-local network in the engine from that node's config-only network", async () => {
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
      await waitFor('the task reports the missing config network', async () =>
        (await docker('service', 'ps', '--no-trunc', '--format', '{{.Error}}', name)).includes(`network "${config}"`),
      );
      const range = ['--subnet', '198.51.100.0/24', '--ip-range', '198.51.100.192/28', '-o', 'parent=eth0'];
      await node.dockerOk(['network', 'create', '--config-only', ...range, config]);
      await waitForReplicas(cluster.manager, name);
      const id = (await node.dockerOk(['ps', '-q', '--filter', `name=${name}`])).trim();
      const address = '{{.NetworkSettings.Networks.vlan.IPAddress}}';
      const containerAddress = await node.dockerOk(['inspect', '--format', address, id]);
      expect(await requestFrom(cluster.bridgeNsenterArgs, containerAddress, '80')).toContain('198.51.100.100:');
      expect(await node.dockerOk(['exec', id, 'ping', '-c1', '-W5', name])).toContain(containerAddress);
      await docker('service', 'rm', name);
      const names = () => node.dockerOk(['network', 'ls', '--format', '{{.Name}}']);
      await waitFor('the engine has removed the network', async () => !(await names()).split('\n').includes('vlan'));
    });

    test('gives standalone containers on attachable networks a cluster address while they run', async () => {
      const node = cluster.node('node2');
      const countAttachments = async () => {
        const filters = encodeURIComponent(JSON.stringify({ runtime: ['attachment'] }));
        const tasks = (await cluster.manager.get(`/tasks?filters=${filters}`)).body as ReadonlyArray<{
          Status: { State: string };
        }>;
        return tasks.filter(({ Status }) => Status.State === 'running').length;
      };
      const subnets = ['--subnet', '10.88.0.0/24', '--ipv6', '--subnet', 'fd88::/64'];
      await docker('network', 'create', '-d', 'overlay', '--attachable', ...subnets, 'open');
      // BusyBox's ping needs a raw socket.
      await create('inner', WEB, '--cap-add', 'NET_RAW', '--network', 'open', '--constraint', 'node.hostname==node1');
      await waitForReplicas(cluster.manager, 'inner');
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
      expect(await countAttachments()).toBe(2);
      await waitFor('a container that was connected later resolves service names', async () =>
        (await node.docker(['exec', 'joined', 'timeout', '3', 'nc', 'inner', '80'])).stdout.includes(':80'),
      );
      // The address is in cooldown, so only the same container can reuse it.
      await node.dockerOk(['restart', '-t', '0', 'chosen']);
      await node.dockerOk(['exec', 'joined', 'ping', '-c1', '-W5', '10.88.0.77']);
      const task = await innerTask();
      const id = (await node.dockerOk(['ps', '-q', '--filter', 'name=joined'])).trim();
      for (const name of ['joined', 'friend', id])
        await waitFor(`${name} resolves`, async () => {
          const found = await cluster.manager.docker(['exec', task, 'ping', '-6', '-c1', '-W5', name]);
          return found.stdout.includes('fd88::99');
        });
      expect(await docker('node', 'ps', 'node2', '--format', '{{.Name}}')).not.toContain('chosen');
      const addressInUse = await node.docker([
        'run',
        '--rm',
        '--network',
        'open',
        '--ip',
        '10.88.0.77',
        'busybox',
        'true',
      ]);
      expect(addressInUse.stderr).toContain('Address already in use');
      const notAttachable = await node.docker(['run', '--rm', '--network', 'front', 'busybox', 'true']);
      expect(notAttachable.stderr).toContain('network front not manually attachable');
      await node.dockerOk(['network', 'disconnect', 'open', 'joined']);
      // After the disconnect, DNS queries go directly to the container's original server again.
      const inside = ['-n', '-t', await node.dockerOk(['inspect', '-f', '{{.State.Pid}}', 'joined'])];
      const script =
        'ip address add 192.0.2.53 dev lo; echo | socat -u - UDP:192.0.2.53:53,sp=5300; conntrack -L -p udp --sport 5300';
      expect((await run('nsenter', [...inside, 'sh', '-ec', script])).stdout).toContain('[UNREPLIED] src=192.0.2.53');
      await node.dockerOk(['rm', '-f', 'chosen', 'joined']);
      expect(await countAttachments()).toBe(0);
      const containers = await docker(
        'network',
        'inspect',
        'open',
        '--format',
        '{{range .Containers}}{{.Name}} {{end}}',
      );
      expect(containers).toMatch(/^inner\.1\.\w+ open-endpoint$/);
    });

    test('encrypts the traffic of a standalone container on an encrypted network', async () => {
      await docker('network', 'create', '-d', 'overlay', '--attachable', '--opt', 'encrypted', 'secure');
      await docker('network', 'create', '-d', 'overlay', '--attachable', 'insecure');
      const echo = `trap 'exit 0' TERM; nc -ll -p 80 -e head -n 1 & wait`;
      await create(
        'echo',
        echo,
        '--network',
        'secure',
        '--network',
        'insecure',
        '--constraint',
        'node.hostname==node1',
      );
      await waitForReplicas(cluster.manager, 'echo');
      const readCapture = await capturePackets(cluster.bridgeNsenterArgs, 'p1');
      for (const [network, message] of [
        ['secure', 'said-secretly'],
        ['insecure', 'said-openly'],
      ] as const) {
        const sendScript = `until echo ${message} | nc -w 2 echo 80 | grep ${message}; do sleep 0.2; done`;
        expect(
          await cluster
            .node('node2')
            .dockerOk(['run', '--rm', '--network', network, 'busybox', 'sh', '-c', sendScript]),
        ).toBe(message);
      }
      expect(await readCapture('said-openly')).not.toContain('said-secretly');
    });

    test('keeps traffic flowing across an engine restart with live-restore, and otherwise fails and replaces the tasks', async () => {
      const dockerd = engine();
      const restart = async (liveRestore: boolean) => {
        await writeFile(join(dockerd.directory, 'daemon.json'), JSON.stringify({ 'live-restore': liveRestore }));
        await dockerd.crash();
        await dockerd.restart();
      };
      await create('steady', 'sleep 9999', '--constraint', 'node.hostname==node2');
      await waitForReplicas(cluster.manager, 'steady');
      const standaloneArgs = [
        'run',
        '-d',
        '--name',
        'kept',
        '--restart',
        'always',
        '--network',
        'open',
        '--ip',
        '10.88.0.78',
      ];
      await cluster.node('node2').dockerOk([...standaloneArgs, '--stop-signal', 'KILL', 'busybox', 'sleep', '9999']);
      const request = async (script: string) => docker('exec', await innerTask(), 'sh', '-c', script);
      await request('ping -i 0.1 10.88.0.78 > /replies 2>&1 &');
      await restart(true);
      // Use the sequence numbers instead of ping's summary, which counts a request that is in flight at exit as lost.
      const readReplySequence = async () =>
        [...(await request('cat /replies')).matchAll(/seq=(\d+)/g)].map(([, sequence]) => Number(sequence));
      const repliesBeforeRestart = (await readReplySequence()).length;
      await waitFor(
        'ping gets replies after the restart',
        async () => (await readReplySequence()).length > repliesBeforeRestart + 1,
      );
      await request('killall ping');
      const all = await readReplySequence();
      expect(all).toEqual([...all.keys()]);
      const states = () => docker('service', 'ps', 'steady', '--format', '{{.CurrentState}} {{.Error}}');
      expect(await states()).toMatch(/^Running.*$/);
      await restart(false);
      await waitFor('the task has failed and its replacement is running', async () =>
        /^Running.*\nFailed.*non-zero exit \(137\)/.test(await states()),
      );
      await request('ping -c1 -W5 10.88.0.78');
    });

    test('starts the engine and the daemon concurrently without deadlock, as at boot, and restores standalone containers', async () => {
      const [dockerd, node, inner] = [engine(), cluster.node('node2'), await innerTask()];
      await node.kill();
      await dockerd.crash();
      await Promise.all([dockerd.restart(), node.launch()]);
      await waitFor('the standalone container is reachable again', async () =>
        (await cluster.manager.docker(['exec', inner, 'ping', '-c1', '-W1', '10.88.0.78'])).stdout.includes(
          ' 0% packet',
        ),
      );
    });

    test("schedules a task on the node that has the network's plugin, and passes the options to the plugin", async () => {
      const node = cluster.node('node2');
      const plugin = await startNetworkPlugin(cluster.nsenterPrefix('node2'));
      onTestFinished(plugin.stop);
      // An engine only reports a plugin that it did not install itself while one of its networks uses that plugin.
      await node.dockerOk(['network', 'create', '-d', plugin.name, 'first-use']);
      const options = ['--scope', 'swarm', '--subnet', '10.99.0.0/24', '--opt', 'colour=blue'];
      const plugins = () => docker('node', 'inspect', '--format', '{{.Description.Engine.Plugins}}', 'node2');
      await waitFor('the node reports the plugin', async () => (await plugins()).includes(plugin.name));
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
      await cluster.waitForTaskNodes('plugged', (nodeNames) => nodeNames.join() === 'node2', 45_000);
      const id = await node.dockerOk(['ps', '-q', '--filter', 'name=plugged']);
      expect(await node.dockerOk(['exec', id, 'ip', '-o', '-4', 'address', 'show', 'foreign0'])).toContain(
        'inet 10.99.0.',
      );
      expect(plugin.networks()).toEqual([{}, { colour: 'blue' }]);
      await docker('service', 'rm', 'plugged');
      await expect.poll(plugin.networks).toEqual([{}]);
      await node.dockerOk(['network', 'rm', 'first-use']);
    });

    test('disconnects running and stopped standalone containers when their node leaves the swarm', async () => {
      const node = cluster.node('node2');
      await docker('network', 'create', '-d', 'overlay', '--attachable', 'last');
      const flags = ['-d', '--network', 'last', '--stop-signal', 'KILL'];
      for (const name of ['stays', 'stopped'])
        await node.dockerOk(['run', ...flags, '--name', name, 'busybox', 'sleep', '9999']);
      await node.dockerOk(['stop', 'stopped']);
      await node.dockerOk(['swarm', 'leave']);
      await node.dockerOk(['start', 'stopped']);
      const format = '{{.State.Running}} {{len .NetworkSettings.Networks}}';
      expect(await node.dockerOk(['inspect', '-f', format, 'stays', 'stopped'])).toBe('true 0\ntrue 0');
      expect(await node.dockerOk(['network', 'ls', '-q', '--filter', 'name=last'])).toBe('');
      // The managers refuse to remove a network while a container has an address in it.
      await docker('network', 'rm', 'last');
    });
  },
);
