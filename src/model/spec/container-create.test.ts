import { expect, test } from 'vitest';
import { decodeJson } from '../json/decode.ts';
import { containerCreateSchema, execCreateSchema } from './container-create.ts';

test.each([
  ['{"Image":5}', 'json: cannot unmarshal number into Go struct field CreateRequest.Image of type string'],
  ['{"Env":{"A":"b"}}', 'json: cannot unmarshal object into Go struct field CreateRequest.Env of type []string'],
  ['{"Cmd":{"a":1}}', 'json: cannot unmarshal object into Go struct field CreateRequest.Cmd of type []string'],
  ['{"Cmd":["sh",1]}', 'json: cannot unmarshal number into Go struct field CreateRequest.Cmd of type string'],
  ['{"HostConfig":0.5}', 'json: cannot unmarshal number into Go struct field CreateRequest.HostConfig'],
  ['{"HostConfig":{"Binds":[{}]}}', 'Go struct field HostConfig.HostConfig.Binds of type string'],
  ['{"HostConfig":{"Mounts":{"a":1}}}', 'Go struct field HostConfig.HostConfig.Mounts of type []mount.Mount'],
  ['{"HostConfig":{"Mounts":[{"Target":1}]}}', 'Go struct field Mount.HostConfig.Mounts.Target of type string'],
  ['{"HostConfig":{"Memory":1e30}}', 'json: cannot unmarshal number 1e30 into Go struct field'],
  ['{"Labels":{"a":{}}}', 'json: cannot unmarshal object into Go struct field CreateRequest.Labels of type string'],
])("rejects the container config %s with Go's error message", (text, message) => {
  expect(() => decodeJson(containerCreateSchema, text)).toThrow(message);
});

test('accepts a command as a single string, as Docker does', () => {
  const text = '{"Image":"i","Cmd":"date","Entrypoint":null,"Volumes":{"/v":{}},"Unknown":1}';
  expect(decodeJson(containerCreateSchema, text)).toEqual({ Image: 'i', Cmd: ['date'], Volumes: { '/v': {} } });
  expect(() => decodeJson(execCreateSchema, '{"Cmd":"date"}')).toThrow('cannot unmarshal string into Go struct field');
});

test('decodes unsupported fields so that they can be rejected by name', () => {
  const config = { Privileged: true, Devices: [{ PathOnHost: '/dev/kvm' }], ShmSize: 1, VolumesFrom: ['other'] };
  const decoded = decodeJson(containerCreateSchema, JSON.stringify({ HostConfig: config }));
  expect(decoded.HostConfig).toEqual(config);
});
