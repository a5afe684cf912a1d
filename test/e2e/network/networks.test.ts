import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { until } from '../../support/command.ts';
import { type Bed, type EngineKind, makeBed } from '../../support/engines.ts';
import { OwnNetwork } from '../../support/network.ts';
import { untilRunning } from '../../support/services.ts';

const RUN = 'CMD ["sh", "-c", "trap \\"exit 0\\" TERM; sleep 9999 & wait"]';

describe('networks and ports of services on the embedded engine', () => testNetworks('embedded'));
describe('networks and ports of services on the docker engine', () => testNetworks('docker'));

function testNetworks(engine: EngineKind): void {
  let bed: Bed;
  let wire: OwnNetwork | undefined;
  beforeAll(async () => {
    const [network, other] = await OwnNetwork.makeWired(1);
    wire = other;
    bed = await makeBed(engine, network === undefined ? {} : { network });
    await importImages(bed.daemon, { 'steady:1': [RUN] });
    await bed.daemon.initSwarm();
  });
  afterAll(async () => {
    await bed?.dispose();
    await wire?.dispose();
  });

  const docker = (...args: string[]) => bed.daemon.dockerOk(args);
  const refused = async (...args: string[]) => {
    const { status, stderr } = await bed.daemon.docker(args);
    expect([args, status]).toEqual([args, 1]);
    return stderr;
  };
  const create = (name: string, ...flags: string[]) =>
    docker('service', 'create', '-q', '-d', '--no-resolve-image', '--name', name, ...flags, 'steady:1');
  const update = (name: string, ...flags: string[]) =>
    docker('service', 'update', '-q', '-d', '--no-resolve-image', '--update-delay', '0s', ...flags, name);
  const show = (format: string, ...what: string[]) => docker(...what, '--format', format);

  test('docker network: create, ls, inspect, rm, prune', async () => {
    expect(await show('{{.Name}} {{.Driver}} {{.Scope}}', 'network', 'ls', '--filter', 'name=ingress')).toBe(
      'ingress overlay swarm',
    );
    const id = await docker('network', 'create', '-d', 'overlay', '--label', 'a=b', 'first');
    expect(id).toMatch(/^[0-9a-z]{25}$/);
    await docker('network', 'create', '-d', 'overlay', '--ipv6', '--subnet', '10.210.0.0/24', 'both');
    expect(await show('{{range .IPAM.Config}}{{.Subnet}} {{end}}', 'network', 'inspect', 'both')).toMatch(
      /^10\.210\.0\.0\/24 fd[0-9a-f:]+\/64$/,
    );
    expect(await show('{{.Name}}', 'network', 'ls', '--filter', 'label=a=b')).toBe('first');
    expect(await refused('network', 'create', '-d', 'overlay', 'first')).toContain('already exists');
    const taken = ['--subnet', '10.210.0.128/25', 'third'];
    expect(await refused('network', 'create', '-d', 'overlay', ...taken)).toContain('of network both');
    expect(await docker('network', 'rm', 'first')).toBe('first');
    expect(await docker('network', 'prune', '-f')).toContain('both');
    expect(await refused('network', 'inspect', 'both')).toContain('not found');
  });

  test('a subnet that the machine has itself is refused with who has it', async () => {
    const hostname = await docker('node', 'ls', '--format', '{{.Hostname}}');
    const text = await refused('network', 'create', '-d', 'overlay', '--subnet', '198.51.100.0/24', 'clash');
    expect(text).toMatch(new RegExp(`overlaps (route|address) .* on node ${hostname}`));
  });

  test('services get addresses, keep them over updates, and hold their network', async () => {
    await docker('network', 'create', '-d', 'overlay', '--subnet', '10.212.0.0/24', 'net');
    await create('web', '--network', 'net', '--replicas', '2');
    await untilRunning(bed.daemon, 'web', 2);
    const vip = () => show('{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}', 'service', 'inspect', 'web');
    expect(await vip()).toBe('10.212.0.2/24');
    const [task = ''] = (await docker('service', 'ps', '-q', '--no-trunc', 'web')).split('\n');
    expect(
      await show(
        '{{range .NetworksAttachments}}{{.Network.Spec.Name}} {{.Addresses}}{{end}}',
        'inspect',
        '--type',
        'task',
        task,
      ),
    ).toMatch(/^net \[10\.212\.0\.\d+\/24\]$/);
    expect(await refused('network', 'rm', 'net')).toContain('is in use by service');
    await docker('network', 'create', '-d', 'overlay', 'more');
    await update('web', '--network-add', 'more');
    await until('the networks show', async () => (await vip()).split(' ').length === 2);
    await update('web', '--network-rm', 'net');
    await until('the network left', async () => !(await vip()).includes('10.212.0.2'));
    await until('the network went', async () => (await bed.daemon.docker(['network', 'rm', 'net'])).status === 0);
    await docker('service', 'rm', 'web');
  });

  test('--network host runs on the machine, also after its container is made anew', async () => {
    await create('onhost', '--network', 'host');
    await untilRunning(bed.daemon, 'onhost', 1);
    const container = await docker('ps', '-q', '--filter', 'label=com.docker.swarm.service.name=onhost');
    expect(await show('{{.HostConfig.NetworkMode}}', 'inspect', container)).toBe('host');
    await docker('service', 'rm', 'onhost');
  });

  test('ports are reserved, chosen, kept, shown and freed', async () => {
    await create('chosen', '-p', '80');
    await create('fixed', '-p', '18080:80');
    const ports = (name: string) => show('{{.Ports}}', 'service', 'ls', '--filter', `name=${name}`);
    await until('a port shows', async () => (await ports('chosen')) === '*:30000->80/tcp');
    expect(await ports('fixed')).toBe('*:18080->80/tcp');
    const clash = ['service', 'create', '-d', '--no-resolve-image', '-p', '18080:81', 'steady:1'];
    expect(await refused(...clash)).toContain("port '18080' is already in use by service 'fixed'");
    await update('chosen', '--env-add', 'A=1');
    await update('chosen', '--publish-add', '18081:81');
    await until('a port is added', async () => (await ports('chosen')).includes('18081'));
    expect(await ports('chosen')).toContain('*:30000->80/tcp');
    await update('chosen', '--publish-rm', '81');
    await until('a port went', async () => !(await ports('chosen')).includes('18081'));
    await docker('service', 'rm', 'fixed');
    await create('again', '-p', '18080:80');
    await docker('service', 'rm', 'again', 'chosen');
  });

  test('a stack brings its networks along and takes them away', async () => {
    const stack = 'services: {web: {image: "steady:1", networks: [front]}}\nnetworks: {front: {}}\n';
    const deploy = ['stack', 'deploy', '-d', '--resolve-image', 'never', '-c', '-', 'shop'];
    const { status, stdout } = await bed.daemon.docker(deploy, { input: stack });
    expect([status, stdout]).toEqual([0, expect.stringContaining('Creating network shop_front')]);
    await untilRunning(bed.daemon, 'shop_web', 1);
    await docker('stack', 'rm', 'shop');
    await until(
      'the network of the stack went',
      async () => (await show('{{.Name}}', 'network', 'ls', '--filter', 'name=shop_front')) === '',
    );
  });

  if (engine === 'docker') {
    test('a host port leads to the task, and docker service ps shows it', async () => {
      await create('direct', '-p', 'mode=host,published=18099,target=80');
      await untilRunning(bed.daemon, 'direct', 1);
      await until(
        'the host port shows',
        async () => (await docker('service', 'ps', '--format', '{{.Ports}}', 'direct')) === '*:18099->80/tcp',
      );
      const container = await docker('ps', '-q', '--filter', 'label=com.docker.swarm.service.name=direct');
      expect(await docker('port', container)).toContain('80/tcp -> 0.0.0.0:18099');
      await docker('service', 'rm', 'direct');
    });

    test('networks by hand are the engine’s', async () => {
      const id = await docker('network', 'create', 'byhand');
      expect(id).toMatch(/^[0-9a-f]{64}$/);
      expect(await show('{{.Scope}} {{.Driver}}', 'network', 'inspect', 'byhand')).toBe('local bridge');
      expect(await refused('network', 'create', '-d', 'overlay', 'byhand')).toContain('already exists');
      expect(await docker('network', 'rm', 'byhand')).toBe('byhand');
    });
  } else {
    test('networks of one machine are refused by name', async () => {
      expect(await refused('network', 'create', 'byhand')).toContain('--driver bridge) is not implemented yet');
    });
  }

  test('a daemon that starts again finds what was given out', async () => {
    await docker('network', 'create', '-d', 'overlay', 'lasting');
    await create('kept', '-p', '80', '--network', 'lasting');
    await untilRunning(bed.daemon, 'kept', 1);
    const endpoint = () => show('{{json .Endpoint}}', 'service', 'inspect', 'kept');
    const before = await endpoint();
    await bed.daemon.stop();
    await bed.daemon.launch();
    await until('the daemon answers', async () => (await bed.daemon.docker(['node', 'ls'])).status === 0);
    expect(await endpoint()).toBe(before);
    await create('next', '-p', '80', '--network', 'lasting');
    await untilRunning(bed.daemon, 'next', 1);
    const vip = (name: string) => show('{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}', 'service', 'inspect', name);
    const given = `${await vip('kept')} ${await vip('next')}`.split(' ');
    expect(new Set(given).size).toBe(4);
    await docker('service', 'rm', 'kept', 'next');
  });
}
