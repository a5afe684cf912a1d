import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { waitFor } from '../../support/command.ts';
import { createDaemonFixture, type DaemonFixture, type EngineKind } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { waitForReplicas } from '../../support/services.ts';
import { engineIndependent } from '../../support/skip.ts';

const RUN = 'CMD ["sh", "-c", "trap \\"exit 0\\" TERM; sleep 9999 & wait"]';

describe('service networks and ports on the embedded engine', () => testNetworks('embedded'));
describe('service networks and ports on the docker engine', () => testNetworks('docker'));

function testNetworks(engine: EngineKind): void {
  let fixture: DaemonFixture;
  let bridgeNetwork: NetworkNamespace | undefined;
  beforeAll(async () => {
    const [network, other] = await NetworkNamespace.createBridged(1);
    bridgeNetwork = other;
    fixture = await createDaemonFixture(engine, network === undefined ? {} : { network });
    await importImages(fixture.daemon, { 'steady:1': [RUN] });
    await fixture.daemon.initSwarm();
  });
  afterAll(async () => {
    await fixture?.dispose();
    await bridgeNetwork?.dispose();
  });

  const docker = (...args: string[]) => fixture.daemon.dockerOk(args);
  const dockerError = async (...args: string[]) => {
    const { status, stderr } = await fixture.daemon.docker(args);
    expect([args, status]).toEqual([args, 1]);
    return stderr;
  };
  const create = (name: string, ...flags: string[]) =>
    docker('service', 'create', '-q', '-d', '--no-resolve-image', '--name', name, ...flags, 'steady:1');
  const update = (name: string, ...flags: string[]) =>
    docker('service', 'update', '-q', '-d', '--no-resolve-image', '--update-delay', '0s', ...flags, name);
  const formatted = (format: string, ...args: string[]) => docker(...args, '--format', format);

  test('supports docker network create, ls, inspect, rm and prune', async () => {
    expect(await formatted('{{.Name}} {{.Driver}} {{.Scope}}', 'network', 'ls', '--filter', 'name=ingress')).toBe(
      'ingress overlay swarm',
    );
    const id = await docker('network', 'create', '-d', 'overlay', '--label', 'a=b', 'first');
    expect(id).toMatch(/^[0-9a-z]{25}$/);
    await docker('network', 'create', '-d', 'overlay', '--ipv6', '--subnet', '10.210.0.0/24', 'both');
    expect(await formatted('{{range .IPAM.Config}}{{.Subnet}} {{end}}', 'network', 'inspect', 'both')).toMatch(
      /^10\.210\.0\.0\/24 fd[0-9a-f:]+\/64$/,
    );
    expect(await formatted('{{.Name}}', 'network', 'ls', '--filter', 'label=a=b')).toBe('first');
    expect(await dockerError('network', 'create', '-d', 'overlay', 'first')).toContain('already exists');
    const overlapping = ['--subnet', '10.210.0.128/25', 'third'];
    expect(await dockerError('network', 'create', '-d', 'overlay', ...overlapping)).toContain('of network both');
    expect(await docker('network', 'rm', 'first')).toBe('first');
    expect(await docker('network', 'prune', '-f')).toContain('both');
    expect(await dockerError('network', 'inspect', 'both')).toContain('not found');
  });

  test('rejects a subnet that overlaps a host network and names the node', engineIndependent(engine), async () => {
    const hostname = await docker('node', 'ls', '--format', '{{.Hostname}}');
    const text = await dockerError('network', 'create', '-d', 'overlay', '--subnet', '198.51.100.0/24', 'clash');
    expect(text).toMatch(new RegExp(`overlaps (route|address) .* on node ${hostname}`));
  });

  test('allocates service addresses, follows network updates, and blocks removal of a network in use', async () => {
    await docker('network', 'create', '-d', 'overlay', '--subnet', '10.212.0.0/24', 'net');
    await create('web', '--network', 'net', '--replicas', '2');
    await waitForReplicas(fixture.daemon, 'web', 2);
    const vip = () => formatted('{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}', 'service', 'inspect', 'web');
    expect(await vip()).toBe('10.212.0.2/24');
    const [task = ''] = (await docker('service', 'ps', '-q', '--no-trunc', 'web')).split('\n');
    expect(
      await formatted(
        '{{range .NetworksAttachments}}{{.Network.Spec.Name}} {{.Addresses}}{{end}}',
        'inspect',
        '--type',
        'task',
        task,
      ),
    ).toMatch(/^net \[10\.212\.0\.\d+\/24\]$/);
    expect(await dockerError('network', 'rm', 'net')).toContain('is in use by service');
    await docker('network', 'create', '-d', 'overlay', 'more');
    await update('web', '--network-add', 'more');
    await waitFor('the service has a VIP on both networks', async () => (await vip()).split(' ').length === 2);
    await update('web', '--network-rm', 'net');
    await waitFor('the VIP on the detached network is released', async () => !(await vip()).includes('10.212.0.2'));
    await waitFor(
      'the network can be removed',
      async () => (await fixture.daemon.docker(['network', 'rm', 'net'])).status === 0,
    );
    await docker('service', 'rm', 'web');
  });

  test('runs a task with --network host in the host network mode', async () => {
    await create('onhost', '--network', 'host');
    await waitForReplicas(fixture.daemon, 'onhost', 1);
    const container = await docker('ps', '-q', '--filter', 'label=com.docker.swarm.service.name=onhost');
    expect(await formatted('{{.HostConfig.NetworkMode}}', 'inspect', container)).toBe('host');
    await docker('service', 'rm', 'onhost');
  });

  test('reserves, allocates, preserves, lists and releases published ports', engineIndependent(engine), async () => {
    await create('chosen', '-p', '80');
    await create('fixed', '-p', '18080:80');
    const ports = (name: string) => formatted('{{.Ports}}', 'service', 'ls', '--filter', `name=${name}`);
    await waitFor('a dynamic port is allocated', async () => (await ports('chosen')) === '*:30000->80/tcp');
    expect(await ports('fixed')).toBe('*:18080->80/tcp');
    const conflicting = ['service', 'create', '-d', '--no-resolve-image', '-p', '18080:81', 'steady:1'];
    expect(await dockerError(...conflicting)).toContain("port '18080' is already in use by service 'fixed'");
    await update('chosen', '--env-add', 'A=1');
    await update('chosen', '--publish-add', '18081:81');
    await waitFor('the added port is listed', async () => (await ports('chosen')).includes('18081'));
    expect(await ports('chosen')).toContain('*:30000->80/tcp');
    await update('chosen', '--publish-rm', '81');
    await waitFor('the removed port is no longer listed', async () => !(await ports('chosen')).includes('18081'));
    await docker('service', 'rm', 'fixed');
    await create('again', '-p', '18080:80');
    await docker('service', 'rm', 'again', 'chosen');
  });

  test('creates and removes the networks of a stack together with the stack', engineIndependent(engine), async () => {
    const stack = 'services: {web: {image: "steady:1", networks: [front]}}\nnetworks: {front: {}}\n';
    const deploy = ['stack', 'deploy', '-d', '--resolve-image', 'never', '-c', '-', 'shop'];
    const { status, stdout } = await fixture.daemon.docker(deploy, { input: stack });
    expect([status, stdout]).toEqual([0, expect.stringContaining('Creating network shop_front')]);
    await waitForReplicas(fixture.daemon, 'shop_web', 1);
    await docker('stack', 'rm', 'shop');
    await waitFor(
      "the stack's network is removed",
      async () => (await formatted('{{.Name}}', 'network', 'ls', '--filter', 'name=shop_front')) === '',
    );
  });

  if (engine === 'docker') {
    test('maps a host-mode port to the task and lists it in docker service ps', async () => {
      await create('direct', '-p', 'mode=host,published=18099,target=80');
      await waitForReplicas(fixture.daemon, 'direct', 1);
      await waitFor(
        'the host-mode port is listed',
        async () => (await docker('service', 'ps', '--format', '{{.Ports}}', 'direct')) === '*:18099->80/tcp',
      );
      const container = await docker('ps', '-q', '--filter', 'label=com.docker.swarm.service.name=direct');
      expect(await docker('port', container)).toContain('80/tcp -> 0.0.0.0:18099');
      await docker('service', 'rm', 'direct');
    });

    test('delegates local networks to the Docker Engine', async () => {
      const id = await docker('network', 'create', 'manual');
      expect(id).toMatch(/^[0-9a-f]{64}$/);
      expect(await formatted('{{.Scope}} {{.Driver}}', 'network', 'inspect', 'manual')).toBe('local bridge');
      expect(await dockerError('network', 'create', '-d', 'overlay', 'manual')).toContain('already exists');
      expect(await docker('network', 'rm', 'manual')).toBe('manual');
    });
  } else {
    test('rejects a local network with a driver other than bridge, and names the driver', async () => {
      expect(await dockerError('network', 'create', '-d', 'macvlan', 'manual')).toContain('--driver macvlan');
    });
  }

  test('preserves allocated addresses and ports across a daemon restart', async () => {
    await docker('network', 'create', '-d', 'overlay', 'lasting');
    await create('kept', '-p', '80', '--network', 'lasting');
    await waitForReplicas(fixture.daemon, 'kept', 1);
    const endpoint = () => formatted('{{json .Endpoint}}', 'service', 'inspect', 'kept');
    const before = await endpoint();
    await fixture.daemon.stop();
    await fixture.daemon.launch();
    await waitFor('the daemon responds', async () => (await fixture.daemon.docker(['node', 'ls'])).status === 0);
    expect(await endpoint()).toBe(before);
    await create('next', '-p', '80', '--network', 'lasting');
    await waitForReplicas(fixture.daemon, 'next', 1);
    const vip = (name: string) =>
      formatted('{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}', 'service', 'inspect', name);
    const vips = `${await vip('kept')} ${await vip('next')}`.split(' ');
    expect(new Set(vips).size).toBe(4);
    await docker('service', 'rm', 'kept', 'next');
  });
}
