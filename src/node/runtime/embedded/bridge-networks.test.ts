import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { LOCAL_BRIDGE_ID } from '../../../model/index.ts';
import type { AddressPool } from '../../../network/index.ts';
import { BridgeNetworks } from './bridge-networks.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-bridges-'));
});
afterEach(() => rm(directory, { recursive: true }));

const open = (...pools: AddressPool[]) => BridgeNetworks.open(join(directory, 'networks.json'), pools);
const subnets = (store: BridgeNetworks, ...ranges: string[]) =>
  Object.fromEntries(store.list(ranges).map(({ Spec, pools }) => [Spec.Name, pools[0]?.Subnet]));
const add = (store: BridgeNetworks, Name: string, Subnet?: string) =>
  store.add({ Id: Name, Created: '', Spec: { Name, ...(Subnet && { IPAM: { Config: [{ Subnet }] } }) } }, []);
const useDefault = (store: BridgeNetworks) =>
  store.use(
    LOCAL_BRIDGE_ID,
    [],
    () => true,
    ({ pools }) => pools[0]?.Subnet,
  );

test('the default bridge reports the subnet that its first container gets, also after a restart', async () => {
  const store = await open();
  expect(store.list([])[0]?.pools).toEqual([{ Subnet: '172.29.240.0/20', Gateway: '172.29.240.1' }]);
  await add(store, 'other');
  expect(subnets(await open())).toEqual({ bridge: '172.29.240.0/20', other: '172.29.224.0/20' });
  expect(await useDefault(store)).toBe('172.29.240.0/20');
});

test('the unused default bridge gives way to a chosen subnet and to a route', async () => {
  const store = await open();
  expect(subnets(store).bridge).toBe('172.29.240.0/20');
  await add(store, 'chosen', '172.29.0.0/16');
  expect(subnets(store).bridge).toBe('172.28.240.0/20');
  expect(subnets(store, '172.28.0.0/16').bridge).toBe('172.27.240.0/20');
});

test('subnets come from the configured pools in order, until they are used up', async () => {
  const store = await open({ base: '10.200.0.0/23', size: 24 }, { base: '10.9.0.0/28', size: 28 });
  await add(store, 'a');
  await add(store, 'b');
  expect(subnets(store)).toEqual({ bridge: '10.200.0.0/24', a: '10.200.1.0/24', b: '10.9.0.0/28' });
  await expect(add(store, 'c')).rejects.toThrow('no subnet in localAddressPools is free');
  expect(subnets(store, '10.0.0.0/8').bridge).toBeUndefined();
});

test('an idle default bridge moves into pools that are configured later', async () => {
  await useDefault(await open());
  const store = await open({ base: '10.200.0.0/16', size: 24 });
  await store.applyPoolsToDefaultBridge();
  expect(await useDefault(store)).toBe('10.200.0.0/24');
});
