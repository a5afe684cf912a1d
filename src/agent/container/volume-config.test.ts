import { expect, test } from 'vitest';
import { STACK_LABEL, VOLUME_CLAIM_LABEL } from '../../model/index.ts';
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
  expect(stackVolumes([mount, { ...mount, VolumeOptions: {} }, { ...mount, Source: '' }])).toEqual([mount]);
  const check = (existing: object) => () => checkStackVolume(mount, { driver: 'local', options: {}, ...existing });
  expect(check({ labels: labels('shop_eu') })).toThrow('belongs to another stack');
  expect(check({ options: { type: 'none', o: 'bind', device: '/' } })).toThrow('host path');
  expect(check({ labels: labels('shop'), options: cifs })).not.toThrow();
});

test.each([
  ['shop_payments', 'shop', 'bank', 'another stack'],
  ['shop_payments', 'bank', 'shop', 'another stack'],
  ['shop_payments', 'shop', undefined, 'no stack'],
  ['shop_payments', 'shop', 'shop', undefined],
  ['shared', 'shop', 'bank', undefined],
])('the label decides whether the volume %s of %s can be one that is labeled %s', (Source, stack, owner, problem) => {
  const Labels = { [STACK_LABEL]: stack, [VOLUME_CLAIM_LABEL]: 'true' };
  const existing = { driver: 'local', options: {}, labels: owner === undefined ? {} : { [STACK_LABEL]: owner } };
  const check = () => checkStackVolume({ Source, VolumeOptions: { Labels } }, existing);
  if (problem === undefined) expect(check).not.toThrow();
  else expect(check).toThrow(`belongs to ${problem}`);
});

test("an administrator's stack can use a volume that was created without labels", () => {
  const mount = { Source: 'shop_data', VolumeOptions: { Labels: { [STACK_LABEL]: 'shop' } } };
  expect(() => checkStackVolume(mount, { driver: 'local', options: {} })).not.toThrow();
});

test("does not let a stack mount a plugin's volume without naming the driver", () => {
  const existing = { driver: 'rclone', options: { remote: '/' } };
  const Labels = { [STACK_LABEL]: 'shop' };
  expect(() => checkStackVolume({ Source: 'shop_data', VolumeOptions: { Labels } }, existing)).toThrow(
    'has the driver rclone',
  );
  const declared = { Source: 'shop_data', VolumeOptions: { Labels, DriverConfig: { Name: 'rclone' } } };
  expect(() => checkStackVolume(declared, existing)).not.toThrow();
});
