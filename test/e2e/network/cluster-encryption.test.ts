// Turns the encryption of a running cluster on and off. The tests follow one cluster, so they run in order.
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run, succeed } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { capturePackets } from '../../support/packet-capture.ts';
import { waitForReplicas } from '../../support/services.ts';

const LARGE_BYTES = 1_000_000;
const SERVER = `yes marker-body | head -c ${LARGE_BYTES} > /tmp/index.html; exec httpd -f -h /tmp`;

describe('the encryption of a cluster', requiresDockerd, () => {
  let cluster: Cluster;
  let tasks: string;
  const docker = (line: string, ...rest: string[]) => cluster.docker(...line.split(' '), ...rest);
  const command = (line: string) => ['dist/ruche.mjs', ...line.split(' '), '--socket', cluster.manager.socket];
  const ruche = (line: string) => succeed(process.execPath, command(line));
  const status = async () => (await run(process.execPath, command('status'))).stdout;
  const settings = async () => JSON.parse(await ruche('cluster inspect')).Spec;
  const runningTasks = () => docker('service ps -q --filter desired-state=running web client');

  function on(node: string, script: string): Promise<string> {
    const [program = '', ...args] = cluster.nsenterPrefix(node);
    return succeed(program, [...args, 'sh', '-ec', script]);
  }

  async function inTask(node: string, script: string): Promise<string> {
    const daemon = cluster.node(node);
    return daemon.dockerOk(['exec', await daemon.dockerOk(['ps', '-q']), 'sh', '-c', script]);
  }

  async function block(node: string, port: number): Promise<AsyncDisposable> {
    await on(
      node,
      `nft 'table ip wall { chain input { type filter hook input priority 0; udp dport ${port} drop; }; }'`,
    );
    return { [Symbol.asyncDispose]: async () => void (await on(node, 'nft delete table ip wall')) };
  }

  /** Drops the large UDP packets that reach a node. TCP is exempt, because it would stall without an ICMP error. */
  async function narrowPath(node: string, maxBytes: number): Promise<AsyncDisposable> {
    const rules = `type filter hook prerouting priority -500; ip protocol udp ip length > ${maxBytes} drop;`;
    await on(node, `nft 'table ip narrow { chain path { ${rules} }; }'`);
    return { [Symbol.asyncDispose]: async () => void (await on(node, 'nft delete table ip narrow')) };
  }

  /** Fetches a large response through a route, a published port and an overlay. Returns whether a capture can read it. */
  async function isReadable(): Promise<boolean> {
    const captureUntil = await capturePackets(cluster.bridgeNsenterArgs, 'p2');
    const curl = `curl -sf -m 5 --noproxy '*' -H 'Host: web.test' http://198.51.100.1`;
    for (const port of [80, 8080])
      await expect.poll(() => on('node2', `${curl}:${port} | wc -c`)).toBe(`${LARGE_BYTES}`);
    await expect.poll(() => inTask('node1', 'timeout 5 wget -qO- http://web | wc -c')).toBe(`${LARGE_BYTES}`);
    await on(
      'node3',
      'for i in 1 2 3; do sleep 0.2; echo end-of-capture | socat -u - UDP4-SENDTO:198.51.100.1:9; done',
    );
    return (await captureUntil('end-of-capture')).includes('marker-body');
  }

  async function expectTaskMtu(bytes: number): Promise<void> {
    for (const node of ['node1', 'node3'])
      await expect.poll(() => inTask(node, 'cat /sys/class/net/eth*/mtu | sort -u')).toBe(`${bytes}`);
    expect(await runningTasks()).toBe(tasks);
  }

  beforeAll(async () => {
    cluster = await Cluster.start({ workers: 2, heartbeat: 'long', isolateNetworks: true, hasDockerNode: true });
    // HAProxy runs without root.
    for (const { directory } of [cluster.manager, ...cluster.workers])
      await succeed('chmod', ['o+x', directory, `${directory}/run`]);
    await ruche('ingress enable');
    await docker('network create --driver overlay app');
    const create = 'service create -d --no-resolve-image --stop-signal KILL --network app --constraint node.hostname';
    const route = '--label ruche.http.host=web.test --label ruche.http.port=80 --label ruche.http.tls=off';
    await docker(`${create}==node3 --name web -p 8080:80 ${route} busybox sh -c`, SERVER);
    await docker(`${create}==node1 --name client busybox sleep 9999`);
    for (const name of ['web', 'client']) await waitForReplicas(cluster.manager, name);
    tasks = await runningTasks();
  });
  afterAll(() => cluster?.dispose());

  test('is off if the cluster was created without it, and the status warns about public addresses', async () => {
    expect(await isReadable()).toBe(true);
    expect(await status()).toContain('exchange unencrypted traffic');
  });

  test('stays off while a port is blocked, even if the label is set directly', async () => {
    await using _wall = await block('node3', 4791);
    await expect(ruche('cluster update --label-add ruche.network.encryption=true')).rejects.toThrow(
      'node3: open 4791/udp from 198.51.100.1, 198.51.100.2 to 198.51.100.3',
    );
    expect((await settings()).Labels).toHaveProperty(['ruche.network.encryption'], 'false');
    expect(await on('node3', 'nft list tables')).not.toContain('doctor');
  });

  test('stays off while a program has a port', async () => {
    const pid = await on('node2', 'socat -u UDP4-RECV:4790 /dev/null > /dev/null 2>&1 & echo $!');
    const update = ruche('cluster update --encryption').finally(() => process.kill(Number(pid)));
    await expect(update).rejects.toThrow(/node2: another program .* uses 4790\/udp/);
  });

  test('covers running tasks on both engines, keeps their connections, and gives them the new MTU', async () => {
    const request = "until [ -e /go ]; do sleep 0.2; done; printf 'GET / HTTP/1.0\\r\\n\\r\\n'";
    const response = inTask('node1', `(${request}) | nc web 80 | wc -c`);
    await expect.poll(() => inTask('node1', 'netstat -tn')).toContain('ESTABLISHED');
    expect(await ruche('cluster update --encryption')).toContain('at most 1500 bytes');
    await expectTaskMtu(1350);
    await inTask('node1', 'touch /go');
    expect(Number(await response)).toBeGreaterThan(LARGE_BYTES);
    expect(await isReadable()).toBe(false);
    expect(await status()).not.toContain('unencrypted');
    expect((await cluster.manager.get('/networks/app?verbose=true')).body).toMatchObject({
      Status: { Encrypted: true },
    });
  });

  test('survives a client that omits its label', async () => {
    const { Version } = (await cluster.manager.get('/swarm')).body as { Version: { Index: number } };
    const spec = await settings();
    const Labels = { ...spec.Labels, 'ruche.network.encryption': undefined };
    const response = await cluster.manager.call('POST', `/swarm/update?version=${Version.Index}`, { ...spec, Labels });
    expect(response.status).toBe(200);
    expect(await settings()).toEqual(spec);
  });

  test('admits a node only if the ports are open in both directions, and adapts to its path', async () => {
    const node = cluster.node('node2');
    await node.dockerOk(['swarm', 'leave']);
    await docker('node rm --force node2');
    for (const [blocked, direction] of [
      ['node2', 'to this node'],
      ['node1', 'to 198.51.100.1'],
    ] as const) {
      await using _wall = await block(blocked, 4791);
      await expect(cluster.join(node)).rejects.toThrow(`${direction} do not arrive`);
    }
    expect(await cluster.nodes()).toHaveLength(2);
    await using _path = await narrowPath('node2', 1400);
    await cluster.join(node);
    await expectTaskMtu(1250);
  });

  test('delivers large responses over a path that silently drops large packets', async () => {
    await using _path = await narrowPath('node1', 1280);
    expect(await ruche('cluster update --encryption')).toContain('at most 1280 bytes');
    await expectTaskMtu(1130);
    expect(await isReadable()).toBe(false);
  });

  test('stays on while the VXLAN port is blocked', async () => {
    await using _wall = await block('node3', 4789);
    await expect(ruche('cluster update --no-encryption')).rejects.toThrow('node3: open 4789/udp');
  });

  test('can be turned off again', async () => {
    await ruche('cluster update --no-encryption --label-rm ruche.network.path-mtu');
    await expectTaskMtu(1450);
    expect(await isReadable()).toBe(true);
  });

  test('reports no success while a node that is cut off has the former setting', async () => {
    await ruche('cluster update --encryption');
    await on(
      'node3',
      `nft 'table ip cut { chain input { type filter hook input priority 0; tcp sport 2377 drop; }; }'`,
    );
    await expect(ruche('cluster update --no-encryption')).rejects.toThrow('have not confirmed it: node3.');
    await on('node3', 'nft delete table ip cut');
    await expect.poll(() => ruche('cluster update --no-encryption')).toContain('encrypted only on networks');
    expect(await isReadable()).toBe(true);
  });
});
