import { readFileSync } from 'node:fs';
import type { TSchema } from 'typebox';
import { describe, expect, test } from 'vitest';
import { type ErrorKind, RucheError } from '../base/index.ts';
import {
  acceptConfigSpec,
  acceptNetworkSpec,
  acceptNodeSpec,
  acceptSecretSpec,
  acceptServiceSpec,
  acceptSwarmSpec,
  checkInitRequest,
  configSpecSchema,
  decodeJson,
  networkCreateSchema,
  nodeSpecSchema,
  present,
  type Service,
  type ServiceId,
  type ServiceSpec,
  secretSpecSchema,
  serviceSpecSchema,
  swarmInitRequestSchema,
  swarmJoinRequestSchema,
  swarmSpecSchema,
  withDefaults,
} from './index.ts';

interface Recorded {
  readonly name: string;
  readonly group: string;
  readonly method: string;
  readonly path: string;
  readonly body?: unknown;
  readonly raw?: string;
  readonly status: number;
  readonly message?: string;
  readonly response?: Readonly<Record<string, unknown>>;
}

const API_MINOR = 41;
const file = new URL('../../test/conformance/recorded/api-answers.jsonl', import.meta.url);
const recorded: readonly Recorded[] = readFileSync(file, 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line));

const reader = <T extends TSchema>(schema: T, accept: (value: ReturnType<typeof decodeJson<T>>) => unknown) => {
  return (text: string) => accept(decodeJson(schema, text));
};

/** The decoder and validator for the request body of each route. */
const routes: ReadonlyArray<readonly [RegExp, (text: string) => unknown]> = [
  [
    /^\/services\/(create|[^/]+\/update)$/,
    reader(serviceSpecSchema, (spec) => acceptServiceSpec(withName(spec), API_MINOR)),
  ],
  [/^\/secrets\/create$/, reader(secretSpecSchema, (spec) => acceptSecretSpec(spec, API_MINOR))],
  [/^\/configs\/create$/, reader(configSpecSchema, (spec) => acceptConfigSpec(spec, API_MINOR))],
  [/^\/networks\/create$/, reader(networkCreateSchema, (spec) => acceptNetworkSpec(spec, API_MINOR))],
  [/^\/nodes\/[^/]+\/update$/, reader(nodeSpecSchema, acceptNodeSpec)],
  [/^\/swarm\/update$/, reader(swarmSpecSchema, (spec) => acceptSwarmSpec(spec, API_MINOR))],
  [/^\/swarm\/init$/, reader(swarmInitRequestSchema, checkInitRequest)],
  [/^\/swarm\/join$/, reader(swarmJoinRequestSchema, () => undefined)],
];

/** Gives a service a name if it has none, as the API does before it validates the spec. */
const withName = (spec: ServiceSpec): ServiceSpec => ({ ...spec, Name: spec.Name || 'made_up' });

/** Matches the errors that depend on more than the request body. */
const stateDependentError =
  /attempting to demote|remote CA|multi-host network|needs ingress|already (exists|in use|present|part)|is already|not found|ambiguous|name conflicts|out of sequence|invalid \w+ version|invalid value for|is not a swarm manager|only swarm-scoped|[Ll]isten ?[Aa]ddr|listen |advertise |data path address|RemoteAddr|join token|connection|connect:|only updates|renaming|mode change|previous spec|demoting|registryAuthFrom|rollback option|cannot be used with services|predefined|ingress network "ingress"|not part of a swarm|could not choose|invalid Availability: "x"/;

const statuses: Readonly<Record<ErrorKind, number>> = {
  invalid: 400,
  unauthorized: 401,
  forbidden: 403,
  notFound: 404,
  conflict: 409,
  unavailable: 503,
  notImplemented: 501,
  internal: 500,
};

const requestBody = ({ body, raw }: Recorded): string => {
  if (raw !== undefined) return raw;
  if (body === undefined) return '';
  return JSON.stringify(body).replaceAll(
    /\{"\$fill":(\d+)\}/g,
    (_all, size) => `"${Buffer.alloc(Number(size)).toString('base64')}"`,
  );
};

const routeOf = (call: Recorded) => {
  const path = call.path.replace(/^\/v[\d.]+/, '').replace(/\?.*$/, '');
  return call.method === 'POST' ? routes.find(([pattern]) => pattern.test(path))?.[1] : undefined;
};

const outcomeOf = (call: Recorded): { readonly status: number; readonly message?: string; readonly code?: string } => {
  try {
    routeOf(call)?.(requestBody(call));
    return { status: 200 };
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    const message = error.message.replaceAll(/\{config\.one\.ID\}/g, '<id>').replaceAll(/[a-f0-9]{64}/g, '<id64>');
    return { status: statuses[error.kind], message, code: error.code };
  }
};

describe('request bodies recorded against Docker', () => {
  const calls = recorded.filter((call) => routeOf(call) !== undefined && call.group !== 'noswarm');

  test('include more than 400 requests', () => {
    expect(calls.length).toBeGreaterThan(400);
  });

  test.each(calls.map((call) => [call.name, call] as const))('%s', (_name, call) => {
    const outcome = outcomeOf(call);
    if (call.status === 0) {
      // Docker's handler panicked.
      expect(outcome.status).toBe(400);
    } else if (
      outcome.code === 'spec-unusable' ||
      outcome.code === 'json-trailing' ||
      call.name === 'swarm init: SubnetSize 30 without pool'
    ) {
      // Ruche deliberately rejects these although Docker accepts them. The next test lists them.
      expect(call.status).toBeLessThan(300);
    } else if (outcome.code === 'network-name-invalid') {
      // Docker returns 500 for this error of the client.
      expect(outcome).toMatchObject({ status: 400, message: call.message });
    } else if (outcome.status === 200) {
      if (call.status >= 300) expect(call.message).toMatch(stateDependentError);
    } else if (
      call.message === undefined ||
      !stateDependentError.test(call.message) ||
      outcome.message === call.message
    ) {
      expect(outcome).toMatchObject({ status: call.status, message: call.message });
    }
  });

  test('are rejected despite Docker accepting them only in the listed cases', () => {
    const rejected = calls.filter((call) => call.status > 0 && call.status < 300 && outcomeOf(call).status >= 300);
    expect(rejected.map((call) => outcomeOf(call).message).sort()).toMatchInlineSnapshot(`
      [
        "rpc error: code = InvalidArgument desc = ContainerSpec: a group needs a name or an ID",
        "rpc error: code = InvalidArgument desc = ContainerSpec: a mount can't have the target /",
        "rpc error: code = InvalidArgument desc = ContainerSpec: a mount needs a Target",
        "rpc error: code = InvalidArgument desc = ContainerSpec: bind mount at /x: VolumeOptions do not apply to this mount type; remove them or change the type",
        "rpc error: code = InvalidArgument desc = ContainerSpec: bind mount at /x: the source "" must be an absolute path",
        "rpc error: code = InvalidArgument desc = ContainerSpec: bind mount at /x: the source "a" must be an absolute path",
        "rpc error: code = InvalidArgument desc = ContainerSpec: bind mount at /x: the source "a" must be an absolute path",
        "rpc error: code = InvalidArgument desc = ContainerSpec: config one needs a File, because only credential specs use Runtime",
        "rpc error: code = InvalidArgument desc = ContainerSpec: environment variable 2 has no name: use NAME=value",
        "rpc error: code = InvalidArgument desc = ContainerSpec: invalid host "x": use an IP address or host-gateway, and a name",
        "rpc error: code = InvalidArgument desc = ContainerSpec: invalid stop signal SIGFOO",
        "rpc error: code = InvalidArgument desc = ContainerSpec: isolation foo is only supported on Windows",
        "rpc error: code = InvalidArgument desc = ContainerSpec: isolation hyperv is only supported on Windows",
        "rpc error: code = InvalidArgument desc = ContainerSpec: mount target x must be an absolute path",
        "rpc error: code = InvalidArgument desc = ContainerSpec: name server x is not an IP address",
        "rpc error: code = InvalidArgument desc = ContainerSpec: sysctl kernel.nope is not namespaced and cannot be set in a container",
        "rpc error: code = InvalidArgument desc = ContainerSpec: the stop grace period cannot be negative",
        "rpc error: code = InvalidArgument desc = ContainerSpec: tmpfs mount at /x: the size cannot be negative",
        "rpc error: code = InvalidArgument desc = ContainerSpec: tmpfs mount at /x: the source must be empty",
        "rpc error: code = InvalidArgument desc = ContainerSpec: ulimit nofile: the soft limit (10) is above the hard limit (5)",
        "rpc error: code = InvalidArgument desc = ContainerSpec: unknown capability FOO",
        "rpc error: code = InvalidArgument desc = ContainerSpec: unknown health check type "FOO": use CMD, CMD-SHELL or NONE",
        "rpc error: code = InvalidArgument desc = ContainerSpec: unknown ulimit foo",
        "rpc error: code = InvalidArgument desc = ContainerSpec: volume mount at /v: the driver option o requires the option device",
        "rpc error: code = InvalidArgument desc = ContainerSpec: volume mount at /x: the source /abs is a path, not a volume name; use type=bind",
        "rpc error: code = InvalidArgument desc = EndpointSpec: a port needs a TargetPort",
        "rpc error: code = InvalidArgument desc = EndpointSpec: a port needs a TargetPort",
        "rpc error: code = InvalidArgument desc = EndpointSpec: published port 70000 is above 65535",
        "rpc error: code = InvalidArgument desc = Raft.ElectionTick cannot be changed: omit it or set it to 10",
        "rpc error: code = InvalidArgument desc = TaskDefaults.LogDriver is not supported: set --log-driver on each service instead",
        "rpc error: code = InvalidArgument desc = TaskSpec: a generic resource cannot be negative",
        "rpc error: code = InvalidArgument desc = TaskSpec: generic resources must be reserved by count, not by name",
        "rpc error: code = InvalidArgument desc = TaskSpec: invalid pids limit -5: use -1 for no limit",
        "rpc error: code = InvalidArgument desc = TaskSpec: rollback-delay cannot be negative",
        "rpc error: code = InvalidArgument desc = TaskSpec: rollback-maxfailureratio cannot be less than 0 or bigger than 1",
        "rpc error: code = InvalidArgument desc = TaskSpec: rollback-maxfailureratio cannot be less than 0 or bigger than 1",
        "rpc error: code = InvalidArgument desc = TaskSpec: rollback-monitor cannot be negative",
        "rpc error: code = InvalidArgument desc = network: --config-from is not supported for overlay networks",
        "rpc error: code = InvalidArgument desc = network: subnets 10.51.0.0/24 and 10.51.0.0/24 overlap",
        "rpc error: code = InvalidArgument desc = unknown templating driver "jinja": only golang is supported",
        "rpc error: code = InvalidArgument desc = unknown templating driver "jinja": only golang is supported",
        "subnet size is out of range: 30",
        "unexpected content after JSON",
        "unexpected content after JSON",
        "unexpected content after JSON",
        "unexpected content after JSON",
      ]
    `);
  });
});

const createdAt = '2026-01-01T00:00:00Z';
const withoutPlaceholders = (value: unknown) => JSON.parse(JSON.stringify(value));

/** Returns the API representation of a service with the given spec and placeholder metadata. */
const presentService = (spec: ServiceSpec) => {
  const service: Service = {
    ID: 'a'.repeat(25) as ServiceId,
    Version: { Index: 1 },
    CreatedAt: createdAt,
    UpdatedAt: createdAt,
    Spec: spec,
    Internal: { Revision: 1, SpecVersion: 1 },
  };
  return withoutPlaceholders(present('service', service, API_MINOR));
};

describe('a service that is inspected after creation', () => {
  const createCalls = new Map<string, Recorded>();
  const pairs: (readonly [string, Recorded, Recorded])[] = [];
  for (const call of recorded) {
    const { Name } = (call.body ?? {}) as { readonly Name?: string };
    if (call.path.endsWith('/services/create') && call.status === 201 && Name !== undefined)
      createCalls.set(Name, call);
    const inspect = /^\/v1\.41\/services\/([a-z0-9]+)(\?insertDefaults=.*)?$/.exec(call.path);
    const createCall =
      inspect === null || call.group !== 'service-create' ? undefined : createCalls.get(inspect[1] ?? '');
    if (call.method === 'GET' && createCall !== undefined && call.response?.Spec !== undefined)
      pairs.push([call.name, createCall, call]);
  }

  test('has enough recorded examples', () => {
    expect(pairs.length).toBeGreaterThan(12);
  });

  test.each(pairs)('%s', (_name, createCall, inspect) => {
    const outcome = outcomeOf(createCall);
    if (outcome.code === 'spec-unusable') return expect(outcome.status).toBe(400);
    const spec = acceptServiceSpec(decodeJson(serviceSpecSchema, requestBody(createCall)), API_MINOR);
    const { Spec } = presentService(inspect.path.includes('insertDefaults') ? withDefaults(spec) : spec);
    // Docker replaces a network's name with its ID before it stores the spec.
    const text = JSON.stringify(Spec).replaceAll('"Target":"svn"', '"Target":"<id>"');
    expect(text).toBe(JSON.stringify(inspect.response?.Spec));
  });
});
