import fc from 'fast-check';
import { expect, test } from 'vitest';
import { PacketDecoder } from './monitor-packets.ts';

const logLine = (text: string) => `2026/11/21 14:04:28 socat[2] ${text}\n`;
const transferred = (length: number) => logLine(`I transferred ${length} bytes from 5 to 1`);

test('restores both streams however the data and the log are split and interleaved', () => {
  const packet = fc.tuple(fc.constantFrom(2, 3), fc.uint8Array({ minLength: 1, maxLength: 20 }));
  const size = fc.integer({ min: 1, max: 90 });
  fc.assert(
    fc.property(fc.array(packet), size, size, (packets, dataSize, logSize) => {
      const data = Buffer.concat(packets.map(([stream, bytes]) => Buffer.from([stream, ...bytes])));
      const log = packets.map(([, bytes]) => transferred(bytes.length + 1)).join('');
      const decoder = new PacketDecoder();
      const decoded: string[] = [];
      for (let step = 0; step * dataSize < data.length || step * logSize < log.length; step++) {
        const chunk = data.subarray(step * dataSize, (step + 1) * dataSize);
        if (chunk.length > 0) decoder.pushData(chunk);
        decoder.pushLog(log.slice(step * logSize, (step + 1) * logSize));
        for (const { stream, bytes } of decoder.takeFrames()) for (const byte of bytes) decoded.push(stream + byte);
      }
      const names = { 2: 'stdout', 3: 'stderr' };
      expect(decoded).toEqual(packets.flatMap(([stream, bytes]) => [...bytes].map((byte) => names[stream] + byte)));
      expect(decoder.isAtBoundary).toBe(true);
    }),
  );
});

test('notices a packet without a length, and reports the connection and the first error', () => {
  const decoder = new PacketDecoder();
  decoder.pushData(Buffer.from('\x02hi'));
  decoder.pushLog(logLine('N starting data transfer loop with FDs [5,5] and [1,1]') + logLine('E read(): failed'));
  expect(decoder.takeFrames()).toEqual([]);
  expect(decoder).toMatchObject({ isAtBoundary: false, isConnected: true, error: 'read(): failed' });
});
