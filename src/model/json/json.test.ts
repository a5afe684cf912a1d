import * as fc from 'fast-check';
import type { TSchema } from 'typebox';
import { describe, expect, test } from 'vitest';
import { gateOnly } from '../../../test/support/skip.ts';
import { RucheError } from '../../base/index.ts';
import { decodeJson, encodeJson, parseJson, secretSpecSchema, serviceSpecSchema, swarmSpecSchema } from '../index.ts';
import { bool, bytes, duration, float32, int64, list, map, string, struct, time, uint16, uint64 } from './schema.ts';

const sample = struct('Sample', {
  Name: string(),
  Flag: bool(),
  Count: uint64(),
  Signed: int64(),
  Port: uint16(),
  Ratio: float32(),
  Wait: duration(),
  Data: bytes(),
  At: time(),
  Labels: map(string()),
  Words: list(string()),
  Inner: struct('Inner', { Value: string(), Other: string() }),
});

const decodeError = (text: string, schema: TSchema = sample): string => {
  try {
    decodeJson(schema, text);
  } catch (error) {
    if (error instanceof RucheError) return `${error.kind}: ${error.message}`;
    throw error;
  }
  return 'accepted';
};

describe("syntax errors use Go's messages", () => {
  test.each([
    ['', 'got EOF while reading request body'],
    [' \n', 'got EOF while reading request body'],
    ['{', 'unexpected EOF'],
    ['{"a":"x', 'unexpected EOF'],
    ['{nope', "invalid character 'n' looking for beginning of object key string"],
    ['x', "invalid character 'x' looking for beginning of value"],
    ['ä', "invalid character 'Ã' looking for beginning of value"],
    ['{"a" 1}', "invalid character '1' after object key"],
    ['{"a":1 "b":2}', "invalid character '\"' after object key:value pair"],
    ['[1 2]', "invalid character '2' after array element"],
    ['[1,]', "invalid character ']' looking for beginning of value"],
    ['{"a":1,}', "invalid character '}' looking for beginning of object key string"],
    ['"a\nb"', "invalid character '\\n' in string literal"],
    ['"\\x"', "invalid character 'x' in string escape code"],
    ['"\\u12g4"', "invalid character 'g' in \\u hexadecimal character escape"],
    ['-x', "invalid character 'x' in numeric literal"],
    ['1.x', "invalid character 'x' after decimal point in numeric literal"],
    ['1ex', "invalid character 'x' in exponent of numeric literal"],
    ['nul!', "invalid character '!' in literal null (expecting 'l')"],
    ['{}x', 'unexpected content after JSON'],
    ['{}{}', 'unexpected content after JSON'],
    ['['.repeat(5000), 'exceeded max depth'],
  ])('%j', (text, message) => {
    expect(decodeError(text)).toBe(`invalid: ${message}`);
  });

  test("follow Go's Unmarshal when the source is a complete string", () => {
    expect(() => parseJson('', 'text')).toThrow('unexpected end of JSON input');
    expect(() => parseJson('{}x', 'text')).toThrow("invalid character 'x' after top-level value");
  });

  test('occur for exactly the inputs that JSON.parse rejects', async () => {
    const jsonLike = fc.string({ unit: fc.constantFrom(...'{}[]",:\\ntrueflas01.eE+- '), maxLength: 12 });
    await fc.assert(
      fc.property(fc.oneof(jsonLike, fc.json()), (text) => {
        let isJson = true;
        try {
          JSON.parse(text);
        } catch {
          isJson = false;
        }
        const parse = () => parseJson(text, 'text');
        if (isJson) expect(parse).not.toThrow();
        else expect(parse).toThrow(RucheError);
      }),
      { numRuns: 500 },
    );
  });
});

describe("type errors use Go's messages", () => {
  test.each([
    ['[]', 'array into Go value of type swarm.Sample'],
    ['{"Name":5}', 'number into Go struct field Sample.Name of type string'],
    ['{"Inner":{"Value":[]}}', 'array into Go struct field Inner.Inner.Value of type string'],
    ['{"Inner":"x"}', 'string into Go struct field Sample.Inner of type swarm.Inner'],
    ['{"Words":["a",true]}', 'bool into Go struct field Sample.Words of type string'],
    ['{"Labels":{"a":1}}', 'number into Go struct field Sample.Labels of type string'],
    ['{"Count":-1}', 'number -1 into Go struct field Sample.Count of type uint64'],
    ['{"Count":1.5}', 'number 1.5 into Go struct field Sample.Count of type uint64'],
    ['{"Count":1e2}', 'number 1e2 into Go struct field Sample.Count of type uint64'],
    ['{"Count":18446744073709551616}', 'number 18446744073709551616 into Go struct field Sample.Count of type uint64'],
    ['{"Signed":9223372036854775808}', 'number 9223372036854775808 into Go struct field Sample.Signed of type int64'],
    ['{"Port":65536}', 'number 65536 into Go struct field Sample.Port of type uint16'],
    ['{"Ratio":1e39}', 'number 1e39 into Go struct field Sample.Ratio of type float32'],
    ['{"Wait":"5s"}', 'string into Go struct field Sample.Wait of type time.Duration'],
    ['{"Data":5}', 'number into Go struct field Sample.Data of type []uint8'],
    ['{"Name":5,"Flag":"x"}', 'number into Go struct field Sample.Name of type string'],
  ])('%s', (text, message) => {
    expect(decodeError(text)).toBe(`invalid: json: cannot unmarshal ${message}`);
  });

  test.each([
    ['***', 0],
    ['-_-_', 0],
    ['aGVsbG8', 4],
    ['a===', 1],
    ['aGVs=', 4],
    ['aa=a', 2],
    ['aa==aa', 4],
  ])('rejects the base64 %s at byte %d', (data, offset) => {
    expect(decodeError(`{"Data":"${data}"}`)).toBe(`invalid: illegal base64 data at input byte ${offset}`);
  });

  test('rejects an invalid time', () => {
    expect(decodeError('{"At":"noon"}')).toContain('parsing time "noon"');
  });
});

describe('decoding', () => {
  test('matches field names case-insensitively and uses the last duplicate', () => {
    expect(decodeJson(sample, '{"name":"a","NAME":"b"}')).toEqual({ Name: 'b' });
    expect(decodeJson(sample, '{"Name":"a","name":"b","Name":"c"}')).toEqual({ Name: 'c' });
  });

  test('merges objects and maps under a repeated key, and replaces lists', () => {
    const text =
      '{"Labels":{"a":"1"},"Inner":{"Value":"v"},"Words":["x"],"Labels":{"b":"2"},"Inner":{"Other":"o"},"Words":["y"]}';
    expect(decodeJson(sample, text)).toEqual({
      Labels: { a: '1', b: '2' },
      Inner: { Value: 'v', Other: 'o' },
      Words: ['y'],
    });
  });

  test('treats null as absent, and as the zero value inside lists and maps', () => {
    expect(decodeJson(sample, 'null')).toEqual({});
    expect(decodeJson(sample, '{"Name":null,"Inner":null,"Labels":{"a":null},"Words":[null]}')).toEqual({
      Labels: { a: '' },
      Words: [''],
    });
    expect(decodeJson(sample, '{"Labels":{"a":"1"},"Name":"n","Labels":null,"Name":null}')).toEqual({ Name: 'n' });
  });

  test('ignores unknown fields, including Object.prototype properties', () => {
    expect(decodeJson(sample, '{"Foo":{"x":[1]},"__proto__":{"Name":"x"},"constructor":1,"toString":2}')).toEqual({});
  });

  test('rejects the map key __proto__, which the store would rename', () => {
    expect(() => decodeJson(sample, '{"Labels":{"__proto__":"x"}}')).toThrow('the key "__proto__" in Labels');
  });

  test('preserves 64-bit integers exactly', async () => {
    const decodeField = (text: string) => decodeJson(sample, `{"Count":${text}}`).Count;
    expect(decodeField('9007199254740991')).toBe(9007199254740991);
    expect(decodeField('9007199254740993')).toBe(9007199254740993n);
    expect(decodeField('18446744073709551615')).toBe(18446744073709551615n);
    expect(decodeJson(sample, '{"Signed":-0}').Signed).toBe(0);
    await fc.assert(
      fc.property(fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }), (Signed) => {
        expect(encodeJson(decodeJson(sample, `{"Signed":${Signed}}`))).toBe(`{"Signed":${Signed}}`);
      }),
    );
  });

  test('rounds a float32 to its shortest decimal form', () => {
    expect(decodeJson(sample, '{"Ratio":0.1}').Ratio).toBe(0.1);
    expect(decodeJson(sample, '{"Ratio":0.123456789}').Ratio).toBe(0.12345679);
  });

  test('replaces lone surrogates', () => {
    expect(decodeJson(sample, '{"Name":"\\ud800x"}').Name).toBe('\ufffdx');
  });

  test('normalizes base64 as Go does', async () => {
    const decodeField = (text: string) => decodeJson(sample, JSON.stringify({ Data: text })).Data;
    expect(decodeField('aGVs\r\nbG8=')).toBe('aGVsbG8=');
    expect(decodeField('aGVsbG9=')).toBe('aGVsbG8=');
    expect(decodeField('aH==')).toBe('aA==');
    await fc.assert(
      fc.property(fc.uint8Array(), (data) => {
        const text = Buffer.from(data).toString('base64');
        expect(decodeField(text)).toBe(text);
      }),
    );
  });

  test('decodes service, swarm and secret specs', () => {
    expect(decodeJson(serviceSpecSchema, '{"tasktemplate":{"containerspec":{"image":"x"}}}')).toEqual({
      TaskTemplate: { ContainerSpec: { Image: 'x' } },
    });
    expect(decodeJson(swarmSpecSchema, '{"CAConfig":{"NodeCertExpiry":1}}')).toEqual({
      CAConfig: { NodeCertExpiry: 1 },
    });
    expect(decodeJson(secretSpecSchema, '{"Data":"aGVsbG8="}')).toEqual({ Data: 'aGVsbG8=' });
  });
});

describe('the cost of decoding', () => {
  // If each repetition copied the map, this test would take many minutes.
  test('merges a map that is repeated many times, also inside a repeated struct', gateOnly, () => {
    const Labels = Object.fromEntries(Array.from({ length: 30_000 }, (_, index) => [`k${index}`, '']));
    const repeat = (first: object, again: string) => `${JSON.stringify(first).slice(0, -1)}${again.repeat(30_000)}}`;
    const flat = decodeJson(serviceSpecSchema, repeat({ Labels }, ',"labels":{"k0":"last"}'));
    expect(flat.Labels).toEqual({ ...Labels, k0: 'last' });
    const TaskTemplate = { ContainerSpec: { Labels } };
    const nested = repeat({ TaskTemplate }, ',"TaskTemplate":{"ContainerSpec":{"Labels":{}}}');
    expect(decodeJson(serviceSpecSchema, nested)).toEqual({ TaskTemplate });
  });

  test('rejects a document with too many values, even in an unknown field', () => {
    expect(decodeError(`{"Unknown":[${'0,'.repeat(200_000)}0]}`)).toContain('more than 200000 values');
  });
});
