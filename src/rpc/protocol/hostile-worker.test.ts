// Puts hostile text into every string that a worker can send. The cases are generated from the schemas, so a new field
// is covered as soon as it exists.
import type { TSchema } from 'typebox';
import { expect, test } from 'vitest';
import { RucheError } from '../../base/index.ts';
import { findViolation } from '../../model/index.ts';
import { agentJoin, agentSession } from './agent-methods.ts';
import { clusterMethods } from './cluster-methods.ts';
import { type Codec, encodePayload, MAX_VALUES } from './codec.ts';
import { MAX_DESCRIPTION_VALUES } from './message-codec.ts';
import { agentMessageSchemas, MAX_BATCH_STATUSES } from './messages.ts';
import { MAX_STATUS_PORTS, taskStatus } from './model-schemas.ts';

interface Schema {
  readonly type?: string;
  readonly enum?: readonly unknown[];
  readonly items?: Schema;
  readonly maxItems?: number;
  readonly maxProperties?: number;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema;
  readonly required?: readonly string[];
  readonly 'x-kinds'?: Readonly<Record<string, Schema>>;
  readonly 'x-sanitize'?: string;
}

/** Each field gets the first of these values that its schema accepts. */
const VALID_VALUES = [
  'abcd',
  '192.0.2.1',
  '192.0.2.1:2377',
  '192.0.2.0/24',
  'tcp/80',
  'a=b',
  '2026-01-02T03:04:05Z',
  `${'A'.repeat(43)}=`,
  1,
  true,
  new Uint8Array(1),
  '/dev/fuse',
  'a'.repeat(64),
  `sha256:${'0'.repeat(64)}`,
];

const ATTACKS = [
  ' $(marker)',
  '; marker',
  '\nmarker',
  ' } marker {',
  '\u001b]0;marker\u0007',
  '\rmarker',
  '\u202emarker',
];

function example(schema: Schema): unknown {
  if (schema.enum !== undefined) return schema.enum[0];
  if (schema.type === 'array') return [];
  if (schema.type === 'object')
    return Object.fromEntries((schema.required ?? []).map((name) => [name, example(schema.properties?.[name] ?? {})]));
  const value = VALID_VALUES.find((candidate) => findViolation(schema as TSchema, candidate) === undefined);
  if (value === undefined) throw new Error(`add a value for this schema to VALID_VALUES: ${JSON.stringify(schema)}`);
  return value;
}

interface StringField {
  readonly path: string;
  readonly schema: Schema;
  /** Returns a message that is valid except for this field. */
  readonly withText: (text: string) => unknown;
}

function stringFields(schema: Schema, path: string): readonly StringField[] {
  const nested = (child: Schema, step: string, wrap: (value: unknown) => unknown) =>
    stringFields(child, path + step).map((field) => ({
      ...field,
      withText: (text: string) => wrap(field.withText(text)),
    }));
  const { items, properties, additionalProperties: values, 'x-kinds': kinds } = schema;
  if (schema.type === 'string') return [{ path, schema, withText: (text) => text }];
  if (items !== undefined) return nested(items, '[]', (item) => [item]);
  if (kinds !== undefined)
    return Object.entries(kinds).flatMap(([kind, message]) =>
      nested(message, ` ${kind}`, (fields) => ({ kind, ...(fields as object) })),
    );
  if (values !== undefined)
    return [
      ...nested(values, '.*', (value) => ({ key: value })),
      { path: `${path} key`, schema: values, withText: (key) => ({ [key]: example(values) }) },
    ];
  if (schema.type === 'object' && properties === undefined) throw new Error(`${path} accepts any fields`);
  return Object.entries(properties ?? {}).flatMap(([name, child]) =>
    nested(child, `.${name}`, (value) => ({ ...(example(schema) as object), [name]: value })),
  );
}

/** The methods that managers call on workers. Workers send their responses. */
const SERVED_BY_WORKERS = ['usage.query', 'image.exists', 'image.fetch', 'api.tunnel', 'node.duplicate'];

const workerCodecs = clusterMethods.flatMap((method) => {
  const [fromCaller, fromServer] =
    method.kind === 'call' ? [[method.request], [method.response]] : [[method.request, method.up], [method.down]];
  const codecs: readonly Codec<unknown>[] = [
    ...(method.callers.some((caller) => caller !== 'manager') ? fromCaller : []),
    ...(SERVED_BY_WORKERS.includes(method.name) ? fromServer : []),
  ];
  return codecs.map((codec) => ({ name: method.name, codec }));
});

const cases = workerCodecs.flatMap(({ name, codec }) =>
  stringFields(codec.schema as Schema, name).map((field) => ({ ...field, codec })),
);

/** Returns the keys and strings of a decoded message, or `undefined` if the message is rejected. */
function receivedStrings(codec: Codec<unknown>, message: unknown): readonly string[] | undefined {
  const stringsOf = (value: unknown): readonly string[] => {
    if (typeof value === 'string') return [value];
    return typeof value === 'object' && value !== null ? Object.entries(value).flat().flatMap(stringsOf) : [];
  };
  try {
    return stringsOf(codec.decode(encodePayload(message)));
  } catch (error) {
    if (error instanceof RucheError && error.code === 'message-malformed') return undefined;
    throw error;
  }
}

/** What may remain of hostile text in each kind of sanitized field. */
const ALLOWED: Readonly<Record<string, RegExp>> = { text: /^[ -~\n]*$/, line: /^[ -~]*$/, hostname: /^\w[\w.-]*$/ };

test('finds the fields of sessions, joins, calls and responses', () => {
  expect(cases.map(({ path }) => path)).toEqual(
    expect.arrayContaining([
      'agent.join join.address',
      'agent.session openSession.address',
      'agent.session description.description.Engine.Labels key',
      'network.describe.names[]',
      'usage.query.latest[].id',
    ]),
  );
});

test.each(cases.map((field) => [field.path, field] as const))(
  'rejects or sanitizes hostile text in %s',
  (_, { schema, withText, codec }) => {
    const valid = String(example(schema));
    expect(receivedStrings(codec, withText(valid))).toContain(valid);
    const allowed = ALLOWED[schema['x-sanitize'] ?? ''];
    for (const text of ATTACKS.flatMap((attack) => [valid + attack, attack + valid, `-${valid}${attack}`])) {
      const received = receivedStrings(codec, withText(text));
      if (allowed === undefined) expect(received, text).toBeUndefined();
      else expect(received?.find((string) => string.includes('marker'))).toMatch(allowed);
    }
  },
);

test.each([
  ['description.description.TLSInfo.CertIssuerSubject', ['A', 'A==', 'AAA', 'AAAA=']],
  ['description.description.TLSInfo.CertIssuerPublicKey', ['A', 'AA=']],
  ['statuses.statuses[].status.Timestamp', ['2026-01-02T03:04:05,5Z', `2026-01-02T03:04:05.${'1'.repeat(100)}Z`]],
])('rejects values of %s that API clients may be unable to decode', (name, values) => {
  const field = cases.find(({ path }) => path === `agent.session ${name}`);
  if (field === undefined) throw new Error(`there is no field ${name}`);
  for (const value of values) expect(receivedStrings(field.codec, field.withText(value)), value).toBeUndefined();
});

/** Returns how many values a schema allows. Throws if a list or a map has no limit. */
function mostValues(schema: Schema, path: string): number {
  const { items, additionalProperties, properties, 'x-kinds': kinds, maxItems, maxProperties } = schema;
  const entry = items ?? additionalProperties;
  if (entry === undefined)
    return Object.entries(kinds ?? properties ?? {}).reduce(
      (sum, [name, child]) => sum + 1 + mostValues(child, `${path}.${name}`),
      0,
    );
  const limit = maxItems ?? maxProperties ?? expect.unreachable(`${path} has no limit`);
  return limit * (1 + mostValues(entry, `${path}[]`));
}

test('limits every list and map that a worker can send', () => {
  const counts = workerCodecs.map(({ name, codec }) => mostValues(codec.schema as Schema, name));
  expect(counts.every(Number.isFinite)).toBe(true);
});

test('has room for the largest messages of an honest node', () => {
  for (const kind of ['join', 'openSession'] as const)
    expect(mostValues(agentMessageSchemas[kind] as Schema, kind)).toBeLessThan(MAX_DESCRIPTION_VALUES);

  const Ports = Array.from({ length: MAX_STATUS_PORTS }, (_, port) => ({
    Protocol: 'udp',
    TargetPort: port,
    PublishedPort: port,
    PublishMode: 'host',
  }));
  const probe = { State: 'passing', Message: '' };
  const status = {
    ...(example(taskStatus as Schema) as object),
    Err: 'failed',
    ContainerStatus: {
      ContainerID: 'a',
      PID: 1,
      ExitCode: 1,
      UserNamespaceCaveats: Array(8).fill({ Kind: 'a', Path: '/' }),
    },
    Probes: {
      Readiness: probe,
      Liveness: probe,
      Primary: probe,
      Release: probe,
      Ports: { ...probe, Open: [80], Closed: [] },
    },
  };
  const statuses = Array(MAX_BATCH_STATUSES)
    .fill({ taskId: 'a', status })
    .with(0, { taskId: 'a', status: { ...status, PortStatus: { Ports } } });
  const batch = encodePayload({ kind: 'statuses', sessionId: 's', batch: 1, statuses });
  expect(agentSession.up.decode(batch)).toMatchObject({ statuses: { length: MAX_BATCH_STATUSES } });
}, 60_000);

test('counts the values of every message before decoding it, also in unknown fields', () => {
  const flood = (values: number) => encodePayload({ kind: 'trustRequest', version: 1, unknown: Array(values).fill(0) });
  const tooMany = flood(MAX_VALUES);
  for (const { name, codec } of workerCodecs.filter(({ codec }) => mostValues(codec.schema as Schema, '') > 0))
    expect(() => codec.decode(tooMany), name).toThrow(/more than \d+ values/);
  for (const codec of [agentJoin.up, agentSession.forRemoved?.up])
    expect(() => codec?.decode(flood(MAX_DESCRIPTION_VALUES))).toThrow(`more than ${MAX_DESCRIPTION_VALUES} values`);
});
