import { describe, expect, test } from 'vitest';
import { resolveAddresses, withCurrentAddresses } from './addresses.ts';

const eth0 = { name: 'eth0', address: '192.0.2.7', isLoopback: false };
const eth1 = { name: 'eth1', address: '198.51.100.7', isLoopback: false };
const lo = { name: 'lo', address: '127.0.0.1', isLoopback: true };

const resolve = (request: Parameters<typeof resolveAddresses>[0], interfaces = [lo, eth0]) =>
  resolveAddresses(request, interfaces, true);

describe('resolveAddresses', () => {
  test('resolves interface names and defaults a missing port', () => {
    expect(resolve({ ListenAddr: 'eth0', AdvertiseAddr: 'eth0:4000', DataPathAddr: 'lo' })).toEqual({
      listen: { host: '192.0.2.7', port: 2377 },
      advertise: { host: '192.0.2.7', port: 4000 },
      dataPathHost: '127.0.0.1',
    });
  });

  test('advertises the listen address, or the only host address when listening on all interfaces', () => {
    expect(resolve({ ListenAddr: '127.0.0.1:2000' }).advertise).toEqual({ host: '127.0.0.1', port: 2000 });
    expect(resolve({ ListenAddr: '0.0.0.0:2377' }).advertise).toEqual({ host: '192.0.2.7', port: 2377 });
    expect(resolve({ ListenAddr: ':2377' }).listen).toEqual({ host: '0.0.0.0', port: 2377 });
  });

  test('fails when there is no single address to advertise', () => {
    expect(() => resolve({ ListenAddr: '0.0.0.0' }, [lo, eth0, eth1])).toThrow(
      'could not choose an IP address to advertise since this system has multiple addresses on different interfaces (192.0.2.7 on eth0 and 198.51.100.7 on eth1)',
    );
    expect(() => resolve({ ListenAddr: '0.0.0.0' }, [eth0, { ...eth1, name: 'eth0' }])).toThrow(
      'multiple addresses on interface eth0 (192.0.2.7 and 198.51.100.7)',
    );
    expect(() => resolve({ ListenAddr: '0.0.0.0' }, [lo])).toThrow("could not find the system's IP address");
  });

  test('ignores container bridges unless one is named explicitly', () => {
    const names = ['docker0', 'docker_gwbridge', 'br-0123456789ab', 'ruche-lab1'];
    const bridges = names.map((name) => ({ ...eth1, name }));
    expect(resolve({ ListenAddr: '0.0.0.0' }, [...bridges, eth0]).advertise?.host).toBe('192.0.2.7');
    expect(resolve({ ListenAddr: '0.0.0.0', AdvertiseAddr: 'docker0' }, bridges).advertise?.host).toBe('198.51.100.7');
    expect(() => resolve({ ListenAddr: '0.0.0.0' }, [eth0, { ...eth1, name: 'br-lan' }])).toThrow('eth0 and');
  });

  test('lets a joining node omit its advertise address', () => {
    expect(resolveAddresses({ ListenAddr: '0.0.0.0' }, [lo, eth0, eth1], false).advertise).toBeUndefined();
  });

  test.each([
    [{ ListenAddr: 'foo' }, 'listen address must be'],
    [{ ListenAddr: '300.0.0.1' }, 'listen address must be'],
    [{ ListenAddr: 'eth0:x' }, 'listen address must be'],
    [{ ListenAddr: '0.0.0.0:99999' }, 'listen tcp: address 99999: invalid port'],
    [{ ListenAddr: 'eth0', AdvertiseAddr: 'nosuchif0' }, 'advertise address must be'],
    [{ ListenAddr: 'eth0', AdvertiseAddr: '0.0.0.0' }, 'advertise address must be'],
    [{ ListenAddr: 'eth0', AdvertiseAddr: '192.0.2.7:0' }, 'advertise address must be'],
    [{ ListenAddr: 'eth0', DataPathAddr: '192.0.2.7:1' }, 'data path address must be'],
    [{ ListenAddr: 'eth0', DataPathAddr: '0.0.0.0' }, 'data path address must be'],
  ])('rejects %j', (request, message) => {
    expect(() => resolve(request)).toThrow(message);
  });
});

describe('force-new-cluster addresses', () => {
  const current = {
    listen: { host: '0.0.0.0', port: 7777 },
    advertise: { host: eth1.address, port: 7778 },
    dataPathHost: eth0.address,
  };
  const resolveForced = (request: object, interfaces = [lo, eth0, eth1]) =>
    resolveAddresses(
      withCurrentAddresses({ ListenAddr: '0.0.0.0:2377', ...request }, current, interfaces),
      interfaces,
      true,
    );

  test('keeps the current addresses by default', () => {
    expect(resolveForced({})).toEqual(current);
    expect(resolveForced({ AdvertiseAddr: 'eth0' })).toEqual({
      ...current,
      advertise: { host: eth0.address, port: 7777 },
    });
  });

  test('uses the addresses in the request', () => {
    const request = { ListenAddr: 'eth0:2377', AdvertiseAddr: 'eth0:2378', DataPathAddr: 'eth1' };
    expect(resolveForced(request)).toEqual({
      listen: { host: eth0.address, port: 2377 },
      advertise: { host: eth0.address, port: 2378 },
      dataPathHost: eth1.address,
    });
  });

  test('drops an address that the host no longer has', () => {
    expect(resolveForced({}, [lo, eth0])).toEqual({ ...current, advertise: { host: eth0.address, port: 7777 } });
    const former = {
      listen: { host: eth1.address, port: 7777 },
      advertise: current.advertise,
      dataPathHost: eth1.address,
    };
    const request = withCurrentAddresses({ ListenAddr: '0.0.0.0:2377' }, former, [lo, eth0]);
    expect(request).toEqual({ ListenAddr: '0.0.0.0:7777', AdvertiseAddr: '', DataPathAddr: '' });
  });
});
