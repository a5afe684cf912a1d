import * as fc from 'fast-check';
import type { TSchema } from 'typebox';
import { describe, expect, test } from 'vitest';
import { RucheError } from '../base/index.ts';
import {
  acceptServiceSpec,
  acceptSwarmSpec,
  canonicalConfigSpec,
  canonicalNetworkSpec,
  canonicalNodeSpec,
  canonicalSecretSpec,
  canonicalServiceSpec,
  canonicalSwarmSpec,
  checkInitRequest,
  configSpecSchema,
  decodeJson,
  encodeJson,
  equalCanonical,
  findUnsupportedField,
  initialSwarmSpec,
  networkCreateSchema,
  nodeSpecSchema,
  present,
  type Service,
  type ServiceId,
  type ServiceSpec,
  secretSpecSchema,
  serviceSpecSchema,
  swarmSpecSchema,
} from './index.ts';
import { type GoType, goTypeInfo } from './json/schema.ts';

const bounds = new Map<GoType, readonly [bigint, bigint]>([
  ['int', [-(2n ** 63n), 2n ** 63n - 1n]],
  ['int64', [-(2n ** 63n), 2n ** 63n - 1n]],
  ['time.Duration', [-(2n ** 63n), 2n ** 63n - 1n]],
  ['uint64', [0n, 2n ** 64n - 1n]],
  ['uint32', [0n, 2n ** 32n - 1n]],
  ['fs.FileMode', [0n, 2n ** 32n - 1n]],
]);

/** Generates arbitrary values for a schema, including zero and boundary values. */
function arbitraryFor(schema: TSchema): fc.Arbitrary<unknown> {
  const info = goTypeInfo(schema);
  if (info.properties !== undefined) {
    const fields = Object.entries(info.properties).map(([name, field]) => [name, arbitraryFor(field)] as const);
    return fc.record(Object.fromEntries(fields), { requiredKeys: [] });
  }
  if (info.items !== undefined) return fc.array(arbitraryFor(info.items), { maxLength: 2 });
  if (info.additionalProperties !== undefined) {
    return fc.dictionary(fc.constantFrom('b', 'a', '', '1'), arbitraryFor(info.additionalProperties), { maxKeys: 3 });
  }
  if (info.type === 'boolean') return fc.boolean();
  if (info.type === 'number') return fc.constantFrom(0, 0.25, 1, 0.1);
  if (info.type === 'integer') return arbitraryInteger(info.goType ?? 'int64');
  if (info.goType === '[]uint8') return fc.constantFrom('', 'aGVsbG8=');
  const { examples = [] } = schema as { readonly examples?: readonly string[] };
  return fc.constantFrom('', 'x', ...examples);
}

function arbitraryInteger(goType: GoType): fc.Arbitrary<unknown> {
  const [min, max] = bounds.get(goType) ?? [0n, 0n];
  const asStored = (value: bigint) => {
    const asNumber = Number(value);
    return Number.isSafeInteger(asNumber) ? asNumber : value;
  };
  return fc.oneof(fc.constantFrom(0n, 1n, max), fc.bigInt({ min, max })).map(asStored);
}

/** Replaces the invalid enum value `x` with an empty string, because canonicalization expects a validated spec. */
const withValidEnums = (value: unknown): unknown => {
  if (value === 'x') return '';
  if (Array.isArray(value)) return value.map(withValidEnums);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, withValidEnums(inner)]));
};

const specKinds: ReadonlyArray<readonly [string, TSchema, (value: never) => unknown]> = [
  ['service', serviceSpecSchema, canonicalServiceSpec],
  ['node', nodeSpecSchema, canonicalNodeSpec],
  ['secret', secretSpecSchema, canonicalSecretSpec],
  ['config', configSpecSchema, canonicalConfigSpec],
  ['network', networkCreateSchema, canonicalNetworkSpec],
  ['swarm', swarmSpecSchema, canonicalSwarmSpec],
];

describe.each(specKinds)('a %s spec', (_kind, schema, canonical) => {
  const canonicalize = (value: unknown) => canonical(withValidEnums(value) as never);

  test('has an idempotent canonical form', async () => {
    await fc.assert(
      fc.property(arbitraryFor(schema), (value) => {
        const once = canonicalize(value);
        expect(encodeJson(canonical(once as never))).toBe(encodeJson(once));
        expect(equalCanonical(once as object, canonical(once as never) as object)).toBe(true);
      }),
    );
  });

  test('round-trips through JSON without losing precision', async () => {
    await fc.assert(
      fc.property(arbitraryFor(schema), (value) => {
        const written = encodeJson(value);
        expect(decodeJson(schema, written)).toEqual(value);
        expect(encodeJson(decodeJson(schema, written))).toBe(written);
      }),
    );
  });
});

const presentService = (Spec: ServiceSpec, minor: number) => {
  const at = '2026-01-01T00:00:00Z';
  const Internal = { Revision: 1, SpecVersion: 1, Credentials: { RegistryAuth: 'hidden' } };
  const service: Service = {
    ID: 's' as ServiceId,
    Version: { Index: 1 },
    CreatedAt: at,
    UpdatedAt: at,
    Spec,
    Internal,
  };
  return present('service', service, minor);
};

describe('a service', () => {
  const versions = fc.constantFrom(24, 40, 41, 43, 44, 46, 51);

  test('is unchanged after a client reads it and writes it back', async () => {
    await fc.assert(
      fc.property(arbitraryFor(serviceSpecSchema), versions, (value, minor) => {
        const stored = canonicalServiceSpec(withValidEnums(value) as ServiceSpec, minor);
        const read = encodeJson(presentService(stored, minor).Spec);
        const rewritten = canonicalServiceSpec(decodeJson(serviceSpecSchema, read), minor);
        expect(encodeJson(rewritten)).toBe(encodeJson(stored));
      }),
    );
  });

  test('never exposes internal fields', () => {
    expect(encodeJson(presentService({ Name: 'a' }, 51))).not.toMatch(/Internal|hidden|Revision/);
  });

  test('with an arbitrary spec is either accepted or rejected with a RucheError', async () => {
    await fc.assert(
      fc.property(arbitraryFor(serviceSpecSchema), versions, (value, minor) => {
        try {
          findUnsupportedField(acceptServiceSpec(value as ServiceSpec, minor));
        } catch (error) {
          expect(error).toBeInstanceOf(RucheError);
        }
      }),
    );
  });
});

describe('swarm settings', () => {
  test('use the defaults for omitted fields on init, and zero values on update', () => {
    expect(initialSwarmSpec({})).toEqual({
      Name: 'default',
      Orchestration: { TaskHistoryRetentionLimit: 5 },
      Raft: {
        SnapshotInterval: 10000,
        KeepOldSnapshots: 0,
        LogEntriesForSlowFollowers: 500,
        ElectionTick: 10,
        HeartbeatTick: 1,
      },
      Dispatcher: { HeartbeatPeriod: 1_000_000_000 },
      CAConfig: { NodeCertExpiry: 7776000000000000 },
    });
    expect(canonicalSwarmSpec({})).toEqual({
      Name: 'default',
      Orchestration: { TaskHistoryRetentionLimit: 0 },
      Raft: { KeepOldSnapshots: 0 },
    });
  });

  test('reject a heartbeat period that is too short', () => {
    const withPeriod = (HeartbeatPeriod: number) => ({ Dispatcher: { HeartbeatPeriod } });
    expect(acceptSwarmSpec(withPeriod(100_000_000)).Dispatcher).toEqual({ HeartbeatPeriod: 100_000_000 });
    const text = 'a heartbeat period of 1ms is too short: use 100ms or more';
    expect(() => acceptSwarmSpec(withPeriod(1_000_000))).toThrow(text);
    expect(() => checkInitRequest({ Spec: withPeriod(1_000_000) })).toThrow(text);
  });

  test('use the values passed to init but never store a signing key', () => {
    const spec = initialSwarmSpec(
      { CAConfig: { SigningCAKey: 'k', SigningCACert: 'c' }, Raft: { ElectionTick: 3 } },
      true,
    );
    expect(spec.Raft?.ElectionTick).toBe(3);
    expect(spec.EncryptionConfig).toEqual({ AutoLockManagers: true });
    expect(spec.CAConfig).toEqual({ NodeCertExpiry: 7776000000000000 });
  });
});
