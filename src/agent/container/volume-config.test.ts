import { expect, test } from 'vitest';
import { checkExistingVolume, checkStackVolume, configuredVolumes, stackVolumes } from './volume-config.ts';

const cifs = { type: 'cifs', device: '//a/b', o: 'password=old' };

test('checks only named volumes that have a driver or options in the spec', () => {
  const VolumeOptions = { DriverConfig: { Options: cifs } };
  const mounts = [
    { Type: 'volume', Source: 'external' },
    { Type: 'volume', VolumeOptions },
    { Type: 'volume', Source: 'data', VolumeOptions },
  ] as const;
  expect(configuredVolumes(mounts)).toEqual([['data', { Options: cifs }]]);
});

test('names the options that changed, but not their values', () => {
  const check = () =>
    checkExistingVolume('data', { Options: { ...cifs, o: 'password=new' } }, { driver: 'local', options: cifs });
  expect(check).toThrow('different driver options (o)');
  expect(check).not.toThrow('password');
});

test('rejects a plain volume in place of a configured one, and another driver', () => {
  const plain = { driver: 'local', options: {} };
  expect(() => checkExistingVolume('data', { Options: cifs }, plain)).toThrow('(type, device, o)');
  expect(() => checkExistingVolume('data', { Name: 'rclone' }, plain)).toThrow('the driver local instead of rclone');
});

test("accepts a plugin's volume that another node created", () => {
  const existing = { driver: 'rclone:latest', options: {} };
  expect(() => checkExistingVolume('data', { Name: 'rclone', Options: { size: '1' } }, existing)).not.toThrow();
});

test("a stack cannot claim another stack's volume, or one that leads to the host", () => {
  const labels = (stack: string) => ({ 'com.docker.stack.namespace': stack });
  const mount = { Type: 'volume', Source: 'shop_eu_data', VolumeOptions: { Labels: labels('shop') } } as const;
  expect(stackVolumes([mount, { ...mount, VolumeOptions: {} }, { ...mount, Source: 'shared' }])).toEqual([mount]);
  const check = (existing: object) => () => checkStackVolume(mount, { driver: 'local', options: {}, ...existing });
  expect(check({ labels: labels('shop_eu') })).toThrow('belongs to stack shop_eu');
  expect(check({ options: { type: 'none', o: 'bind', device: '/' } })).toThrow('host path');
  expect(check({ labels: labels('shop'), options: cifs })).not.toThrow();
});

test("does not let a stack mount a plugin's volume without naming the driver", () => {
  const existing = { driver: 'rclone', options: { remote: '/' } };
  expect(() => checkStackVolume({ Source: 'shop_data' }, existing)).toThrow('has the driver rclone');
  const declared = { Source: 'shop_data', VolumeOptions: { DriverConfig: { Name: 'rclone' } } };
  expect(() => checkStackVolume(declared, existing)).not.toThrow();
});
