import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { nodeDescriptionSchema } from '../node/node.ts';
import { serviceSpecSchema } from '../spec/service-spec.ts';
import { findTypeMismatch } from './conform.ts';
import { decodeJson } from './decode.ts';
import { list, string, struct, time, uint32 } from './schema.ts';

const description = {
  Hostname: 'n',
  Platform: { Architecture: 'x86_64', OS: 'linux' },
  Resources: { NanoCPUs: 2n ** 62n, MemoryBytes: 0, GenericResources: [{ NamedResourceSpec: { Kind: 'gpu' } }] },
  Engine: { EngineVersion: '1', Labels: { __proto__x: 'a' }, Plugins: [{ Type: 'Volume', Name: 'local' }] },
};

test('accepts decoder output and unknown fields from later versions', async () => {
  expect(findTypeMismatch(nodeDescriptionSchema, description)).toBeUndefined();
  expect(findTypeMismatch(nodeDescriptionSchema, {})).toBeUndefined();
  expect(findTypeMismatch(nodeDescriptionSchema, { ...description, Later: [new Map()] })).toBeUndefined();
  await fc.assert(
    fc.property(fc.json(), (text) => {
      let decoded: unknown;
      try {
        decoded = decodeJson(serviceSpecSchema, `{"Name":"n","TaskTemplate":{"ContainerSpec":${text}}}`);
      } catch {
        // The decoder's own tests cover the input that it rejects.
        return;
      }
      expect(findTypeMismatch(serviceSpecSchema, decoded)).toBeUndefined();
    }),
  );
});

test.each([
  ['a string instead of the root object', 'x', '', 'is not an object'],
  ['null', null, '', 'is not an object'],
  ['a list instead of an object', { Engine: [] }, '.Engine', 'is not an object'],
  ['null instead of an object', { Platform: null }, '.Platform', 'is not an object'],
  ['a number instead of a string', { Hostname: 5 }, '.Hostname', 'is not a string'],
  ['bytes instead of a string', { Hostname: Uint8Array.of(1) }, '.Hostname', 'is not a string'],
  [
    'a string instead of a number',
    { Resources: { NanoCPUs: '1' } },
    '.Resources.NanoCPUs',
    'is not an integer in the allowed range',
  ],
  ['a fraction', { Resources: { NanoCPUs: 1.5 } }, '.Resources.NanoCPUs', 'is not an integer in the allowed range'],
  [
    'a number beyond 2^53',
    { Resources: { MemoryBytes: 1e300 } },
    '.Resources.MemoryBytes',
    'is not an integer in the allowed range',
  ],
  [
    'an integer that overflows int64',
    { Resources: { MemoryBytes: 2n ** 63n } },
    '.Resources.MemoryBytes',
    'is not an integer in the allowed range',
  ],
  ['an array-like object', { Engine: { Plugins: { length: 1 } } }, '.Engine.Plugins', 'is not a list'],
  ['null in a list', { Engine: { Plugins: [{}, null] } }, '.Engine.Plugins[1]', 'is not an object'],
  ['a label that is not a string', { Engine: { Labels: { a: {} } } }, '.Engine.Labels.a', 'is not a string'],
])('detects %s', (_name, value, at, problem) => {
  expect(findTypeMismatch(nodeDescriptionSchema, value)).toEqual({ at, problem });
});

test('validates timestamps and integer ranges', () => {
  const schema = struct('Thing', { At: time(), Ports: list(uint32()), Name: string() });
  expect(findTypeMismatch(schema, { At: '2026-01-02T03:04:05.6Z', Ports: [0, 1] })).toBeUndefined();
  expect(findTypeMismatch(schema, { At: 'yesterday' })).toEqual({ at: '.At', problem: 'is not a time' });
  for (const port of [-1, 2 ** 32])
    expect(findTypeMismatch(schema, { Ports: [port] })).toEqual({
      at: '.Ports[0]',
      problem: 'is not an integer in the allowed range',
    });
});
