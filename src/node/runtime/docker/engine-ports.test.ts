import { expect, test } from 'vitest';
import { checkEnginePorts, MAX_ENGINE_PORTS } from './engine-ports.ts';

const docker27 = async () => 47;
const docker28 = async () => 48;

test('rejects a loopback port that the engine would expose to its neighbors', async () => {
  const ports = [{}, { HostIp: '127.0.0.2' }];
  await expect(checkEnginePorts(ports, docker27)).rejects.toMatchObject({ code: 'engine-loopback-exposed' });
  await expect(checkEnginePorts(ports, docker28)).resolves.toBeUndefined();
  await expect(checkEnginePorts([{}, { HostIp: '192.0.2.1' }], docker27)).resolves.toBeUndefined();
});

test('rejects more ports than the engine can publish', async () => {
  const ports = Array.from({ length: MAX_ENGINE_PORTS }, () => ({}));
  await expect(checkEnginePorts(ports, docker28)).resolves.toBeUndefined();
  await expect(checkEnginePorts([...ports, {}], docker28)).rejects.toMatchObject({ code: 'engine-ports-too-many' });
});
