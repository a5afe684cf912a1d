import { describe, expect, test } from 'vitest';
import { NODE, task, template } from '../../../test/support/agent/world.ts';
import { type ContainerSpec, type NodeDescription, STACK_LABEL, type TaskTemplate } from '../../model/index.ts';
import { planContainer, stopGraceMs } from './spec.ts';

const node: NodeDescription = { Hostname: 'h1', Platform: { Architecture: 'x86_64', OS: 'linux' } };

function plan(spec: ContainerSpec, overrides: Partial<TaskTemplate['Spec']> = {}, slot = 1) {
  const labeled = { ...template(spec, overrides), ServiceLabels: { tier: 'front' } };
  return planContainer({ ...task('t1'), Slot: slot }, labeled, node);
}

describe('planContainer', () => {
  test('names the container by service, slot and task, using the node as the slot of a global task', () => {
    expect(plan({}).name).toBe('web.1.t1');
    expect(plan({}, {}, 0).name).toBe(`web.${NODE}.t1`);
  });

  test("uses the hostname of the replica's data, unless the spec has one", () => {
    const hostnameWith = (spec: ContainerSpec) =>
      planContainer({ ...task('t1'), Hostname: '0123456789ab' }, template(spec), node).create.Hostname;
    expect([hostnameWith({}), hostnameWith({ Hostname: 'mine' })]).toEqual(['0123456789ab', 'mine']);
  });

  test('runs PostgreSQL below an init process, unless its spec turns that off', () => {
    const initOf = (server: string, spec: ContainerSpec = {}) => {
      const ServiceLabels = { 'ruche.database.server': server, 'ruche.database.directory': '/data' };
      return planContainer(task('t1'), { ...template(spec), ServiceLabels }, node).create.HostConfig?.Init;
    };
    expect(initOf('PostgreSQL 18')).toBe(true);
    expect(initOf('PostgreSQL 18', { Init: false })).toBe(false);
    expect(initOf('MariaDB 10.11')).toBeUndefined();
  });

  test('passes on the domain name of the sysctl only if it is valid', () => {
    const domainWith = (name: string) => plan({ Sysctls: { 'kernel.domainname': name } }).create.Domainname;
    expect(['example.test', 'a\n192.0.2.1 db', ''].map(domainWith)).toEqual(['example.test', undefined, undefined]);
  });

  test('gives only the container of a preview the lowest priority and a default memory limit', () => {
    const configIn = (stack: string) => {
      const labeled = { ...template({ OomScoreAdj: 5 }), ServiceLabels: { [STACK_LABEL]: stack } };
      return planContainer(task('t1'), labeled, node).create.HostConfig;
    };
    expect(configIn('shop')).toEqual({ OomScoreAdj: 5 });
    expect(configIn('shop--preview-a')).toEqual({ OomScoreAdj: 1_000, CpuShares: 2, Memory: 512 * 1024 ** 2 });
  });

  test("gives the container of a preview its stack's label, so that its image cannot choose another", () => {
    const labelIn = (stack: string) =>
      planContainer(task('t1'), { ...template({}), ServiceLabels: { [STACK_LABEL]: stack } }, node).create.Labels?.[
        STACK_LABEL
      ];
    expect(['shop', 'shop--preview-a'].map(labelIn)).toEqual([undefined, 'shop--preview-a']);
  });

  test('limits the stop time of a preview whose spec is from version 0.5', () => {
    const graceIn = (stack: string) =>
      stopGraceMs({ ...template({ StopGracePeriod: 3_600e9 }), ServiceLabels: { [STACK_LABEL]: stack } });
    expect(['shop', 'shop--preview-a'].map(graceIn)).toEqual([3_600_000, 10_000]);
  });

  test('omits fields that the spec does not set', () => {
    expect(plan({}).create).toEqual({
      Image: 'busybox:latest',
      Labels: {
        'com.docker.swarm.task': '',
        'com.docker.swarm.task.id': 't1',
        'com.docker.swarm.task.name': 'web.1.t1',
        'com.docker.swarm.node.id': NODE,
        'com.docker.swarm.service.id': 'service1',
        'com.docker.swarm.service.name': 'web',
      },
      HostConfig: {},
    });
  });

  test('passes assigned generic resources as environment variables', () => {
    const resources = { GenericResources: ['a', 'b'].map((Value) => ({ NamedResourceSpec: { Kind: 'gpu', Value } })) };
    const { create } = planContainer({ ...task('t1'), ...resources }, template({ Env: ['A=1'] }), node);
    expect(create.Env).toEqual(['A=1', 'DOCKER_RESOURCE_GPU=a,b']);
  });

  test('copies the fields of the spec', () => {
    const { create } = plan({
      Command: ['sh'],
      Args: ['-c', 'true'],
      Dir: '/srv',
      User: '1000',
      Groups: ['audio'],
      TTY: true,
      ReadOnly: true,
      Init: true,
      StopSignal: 'SIGQUIT',
      StopGracePeriod: 2_500_000_000,
      Hosts: ['10.0.0.1 db other', '10.0.0.2'],
      DNSConfig: { Nameservers: ['1.1.1.1'], Search: ['x'], Options: ['ndots:1'] },
      CapabilityAdd: ['CAP_NET_ADMIN'],
      Sysctls: { 'net.core.somaxconn': '9' },
      Ulimits: [{ Name: 'nofile', Soft: 1, Hard: 2 }],
      Labels: { 'com.docker.swarm.task.id': 'forged', mine: '1' },
      Privileges: {
        NoNewPrivileges: true,
        AppArmor: { Mode: 'disabled' },
        Seccomp: { Mode: 'custom', Profile: 'e30=' },
      },
    });
    expect(create).toMatchObject({
      Entrypoint: ['sh'],
      Cmd: ['-c', 'true'],
      WorkingDir: '/srv',
      User: '1000',
      Tty: true,
      StopSignal: 'SIGQUIT',
      StopTimeout: 2,
      Labels: { 'com.docker.swarm.task.id': 't1', mine: '1' },
    });
    expect(create.HostConfig).toEqual({
      GroupAdd: ['audio'],
      ReadonlyRootfs: true,
      Init: true,
      ExtraHosts: ['db:10.0.0.1', 'other:10.0.0.1'],
      Dns: ['1.1.1.1'],
      DnsSearch: ['x'],
      DnsOptions: ['ndots:1'],
      CapAdd: ['CAP_NET_ADMIN'],
      Sysctls: { 'net.core.somaxconn': '9' },
      Ulimits: [{ Name: 'nofile', Soft: 1, Hard: 2 }],
      SecurityOpt: ['seccomp={}', 'apparmor=unconfined', 'no-new-privileges=true'],
    });
  });

  test('applies limits but not reservations, and adds swap to memory', () => {
    const Resources = {
      Limits: { NanoCPUs: 500_000_000, MemoryBytes: 1000, Pids: 5 },
      Reservations: { MemoryBytes: 900 },
      SwapBytes: 24,
    };
    expect(plan({}, { Resources }).create.HostConfig).toEqual({
      NanoCpus: 500_000_000,
      Memory: 1000,
      PidsLimit: 5,
      MemorySwap: 1024,
    });
    expect(plan({}, { Resources: { ...Resources, SwapBytes: -1 } }).create.HostConfig?.MemorySwap).toBe(-1);
  });

  test('sets the network mode for a predefined network and the log driver from the spec', () => {
    const { HostConfig } = plan(
      {},
      { Networks: [{ Target: 'host' }], LogDriver: { Name: 'local', Options: { 'max-file': '2' } } },
    ).create;
    expect(HostConfig).toEqual({ NetworkMode: 'host', LogConfig: { Type: 'local', Config: { 'max-file': '2' } } });
  });

  test('rejects unsupported features and names them', () => {
    expect(() => plan({ Privileges: { CredentialSpec: { File: 'f' } } })).toThrow('CredentialSpec');
    expect(() => plan({}, { Runtime: 'plugin' })).toThrow('plugin');
  });
});

describe('templates', () => {
  test('are expanded only in environment values, the hostname and mounts', () => {
    const { create } = plan({
      Env: ['A={{.Node.Hostname}}-{{.Task.Slot}}', '{{.Node.ID}}=x', 'B={{index .Service.Labels "tier"}}', 'C'],
      Hostname: '{{.Service.Name}}-{{.Task.ID}}',
      Args: ['{{.Task.ID}}'],
      Mounts: [
        {
          Type: 'volume',
          Source: 'data-{{.Task.Slot}}',
          Target: '/d/{{.Service.ID}}',
          VolumeOptions: { Labels: { a: '{{.Task.Name}}' } },
        },
      ],
    });
    expect(create.Env).toEqual(['A=h1-1', '{{.Node.ID}}=x', 'B=front', 'C']);
    expect([create.Hostname, create.Cmd]).toEqual(['web-t1', ['{{.Task.ID}}']]);
    expect(create.HostConfig?.Mounts).toEqual([
      { Type: 'volume', Source: 'data-1', Target: '/d/service1', VolumeOptions: { Labels: { a: 'web.1.t1' } } },
    ]);
  });

  test.each(['{{.Nope}}', '{{.Service.Labels.absent}}', '{{range .Task}}{{end}}', '{{.Service.constructor}}'])(
    'rejects the invalid template %s',
    (text) => {
      expect(() => plan({ Env: [`A=${text}`] })).toThrow(/expanding env/);
    },
  );

  test('use the node ID as the slot of a global task', () => {
    expect(plan({ Hostname: '{{.Task.Slot}}' }, {}, 0).create.Hostname).toBe(NODE);
  });
});

test('rounds the grace period down to whole seconds and defaults to 10 s', () => {
  expect(stopGraceMs(template())).toBe(10_000);
  expect(stopGraceMs(undefined)).toBe(10_000);
  expect(stopGraceMs(template({ StopGracePeriod: 1_999_999_999 }))).toBe(1000);
  expect(stopGraceMs(template({ StopGracePeriod: 0 }))).toBe(0);
});
