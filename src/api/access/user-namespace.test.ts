import { expect, test } from 'vitest';
import { cluster } from '../../../test/support/store/fixtures.ts';
import {
  acceptContainerLabels,
  type ContainerSpec,
  chooseUserNamespace,
  hasUserNamespace,
  STACK_LABEL,
  type TaskSpec,
} from '../../model/index.ts';
import { missingPrivileges } from './privileges.ts';

const container = (ContainerSpec: ContainerSpec): TaskSpec => ({ ContainerSpec });
const option = (name: string, value: string) => container({ Labels: { [`ruche.container.${name}`]: value } });
const bind = (Source: string, rest = {}) => container({ Mounts: [{ Type: 'bind', Source, Target: '/m', ...rest }] });
const volume = (DriverConfig: object) =>
  container({ Mounts: [{ Type: 'volume', Target: '/m', VolumeOptions: { DriverConfig } }] });
const accept = (TaskTemplate: TaskSpec, labels = {}) =>
  chooseUserNamespace(acceptContainerLabels({ Labels: { [STACK_LABEL]: 'shop', ...labels }, TaskTemplate }));

test.each<[string, TaskSpec]>([
  ['host-namespace:user', option('userns', 'host')],
  ['host-namespace:pid', option('pid', 'host')],
  ['host-namespace:ipc', option('ipc', 'host')],
  ['privileged', option('privileged', 'true')],
  ['privileged', option('device-cgroup-rules', 'c 10:229 rw')],
  ['host-device:/dev/fuse', option('devices', '/dev/fuse')],
  ['devices', option('gpus', '1')],
  ['network:host', { Networks: [{ Target: 'host' }] }],
  ['capability:NET_RAW', container({ CapabilityAdd: ['cap_net_raw'] })],
  ['capability:ALL', container({ CapabilityAdd: ['ALL'] })],
  ['volume-options', volume({ Name: 'sshfs' })],
  ['volume-options', volume({ Options: { type: 'nfs' } })],
  ['bind:/', bind('/')],
  ['bind:/var/run/docker.sock', bind('/var/run/docker.sock')],
  ['bind:/mnt', bind('/mnt', { BindOptions: { Propagation: 'rslave' } })],
])('an option that turns the user namespace off needs the privilege %s', (privilege, task) => {
  const spec = accept(task);
  expect(hasUserNamespace(spec)).toBe(false);
  expect([...missingPrivileges(cluster({ nodes: 1 }), spec, [{ Role: 'operator' }])]).toEqual([privilege]);
});

test.each<TaskSpec>([
  option('userns', 'auto'),
  option('ipc', 'none'),
  option('privileged', 'false'),
  option('security-opt', 'systempaths=unconfined'),
  container({ UserNamespace: 'host' }),
  container({ User: '2000000000', Sysctls: { 'kernel.domainname': 'a' } }),
  container({ CapabilityDrop: ['ALL'], CapabilityAdd: ['CAP_CHOWN', 'NET_BIND_SERVICE'] }),
  volume({ Name: 'local' }),
  bind('/system'),
])('%j keeps the user namespace', (task) => {
  expect(hasUserNamespace(accept(task))).toBe(true);
});

test('the read-only API socket keeps the user namespace', () => {
  expect(hasUserNamespace(accept(bind('/var/run/docker.sock'), { 'ruche.api.role': 'viewer' }))).toBe(true);
});
