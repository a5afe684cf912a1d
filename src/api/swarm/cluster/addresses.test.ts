import { describe, expect, test } from 'vitest';
import { resolveAddresses, stayingAt } from './addresses.ts';

const eth0 = { name: 'eth0', address: '192.0.2.7', isLoopback: false };
const eth1 = { name: 'eth1', address: '198.51.100.7', isLoopback: false };
const lo = { name: 'lo', address: '127.0.0.1', isLoopback: true };

const resolve = (request: Parameters<typeof resolveAddresses>[0], interfaces = [lo, eth0]) =>
  resolveAddresses(request, interfaces, true);

describe('resolveAddresses', () => {
  test('an interface stands for its address, a missing port for the default', () => {
    expect(resolve({ ListenAddr: 'eth0', AdvertiseAddr: 'eth0:4000', DataPathAddr: 'lo' })).toEqual({
      listen: { host: '192.0.2.7', port: 2377 },
      advertise: { host: '192.0.2.7', port: 4000 },
      dataPathHost: '127.0.0.1',
    });
  });

  test('what is listened on is advertised, and the only address of the machine when all are listened on', () => {
    expect(resolve({ ListenAddr: '127.0.0.1:2000' }).advertise).toEqual({ host: '127.0.0.1', port: 2000 });
    expect(resolve({ ListenAddr: '0.0.0.0:2377' }).advertise).toEqual({ host: '192.0.2.7', port: 2377 });
    expect(resolve({ ListenAddr: ':2377' }).listen).toEqual({ host: '0.0.0.0', port: 2377 });
  });

  test('a choice between addresses is left to the user', () => {
    expect(() => resolve({ ListenAddr: '0.0.0.0' }, [lo, eth0, eth1])).toThrow(
      'could not choose an IP address to advertise since this system has multiple addresses on different interfaces (192.0.2.7 on eth0 and 198.51.100.7 on eth1)',
    );
    expect(() => resolve({ ListenAddr: '0.0.0.0' }, [eth0, { ...eth1, name: 'eth0' }])).toThrow(
      'multiple addresses on interface eth0 (192.0.2.7 and 198.51.100.7)',
    );
    expect(() => resolve({ ListenAddr: '0.0.0.0' }, [lo])).toThrow("could not find the system's IP address");
  });

  test('addresses of container networks are no choice, but may be named', () => {
    const names = ['docker0', 'docker_gwbridge', 'br-0123456789ab', 'ruche-lab1'];
    const bridges = names.map((name) => ({ ...eth1, name }));
    expect(resolve({ ListenAddr: '0.0.0.0' }, [...bridges, eth0]).advertise?.host).toBe('192.0.2.7');
    expect(resolve({ ListenAddr: '0.0.0.0', AdvertiseAddr: 'docker0' }, bridges).advertise?.host).toBe('198.51.100.7');
    expect(() => resolve({ ListenAddr: '0.0.0.0' }, [eth0, { ...eth1, name: 'br-lan' }])).toThrow('eth0 and');
  });

  test('a joining node may leave its address to the managers', () => {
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
  ])('%j is refused', (request, message) => {
    expect(() => resolve(request)).toThrow(message);
  });
});

describe('a manager that goes on as the only one', () => {
  const place = {
    listen: { host: '0.0.0.0', port: 7777 },
    advertise: { host: eth1.address, port: 7778 },
    dataPathHost: eth0.address,
  };
  const at = (request: object, interfaces = [lo, eth0, eth1]) =>
    resolveAddresses(stayingAt({ ListenAddr: '0.0.0.0:2377', ...request }, place, interfaces), interfaces, true);

  test('stays where the other nodes look for it', () => {
    expect(at({})).toEqual(place);
    expect(at({ AdvertiseAddr: 'eth0' })).toEqual({ ...place, advertise: { host: eth0.address, port: 7777 } });
  });

  test('goes where it is told', () => {
    const request = { ListenAddr: 'eth0:2377', AdvertiseAddr: 'eth0:2378', DataPathAddr: 'eth1' };
    expect(at(request)).toEqual({
      listen: { host: eth0.address, port: 2377 },
      advertise: { host: eth0.address, port: 2378 },
      dataPathHost: eth1.address,
    });
  });

  test('does not stay at an address that the machine has lost', () => {
    expect(at({}, [lo, eth0])).toEqual({ ...place, advertise: { host: eth0.address, port: 7777 } });
    const former = {
      listen: { host: eth1.address, port: 7777 },
      advertise: place.advertise,
      dataPathHost: eth1.address,
    };
    const asked = stayingAt({ ListenAddr: '0.0.0.0:2377' }, former, [lo, eth0]);
    expect(asked).toEqual({ ListenAddr: '0.0.0.0:7777', AdvertiseAddr: '', DataPathAddr: '' });
  });
});
