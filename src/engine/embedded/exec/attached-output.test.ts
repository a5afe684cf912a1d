import { expect, test } from 'vitest';
import { PacketDumpParser } from './attached-output.ts';

const text = [
  '2026/11/21 14:04:28 socat[2] N starting data transfer loop with FDs [5,5] and [6,6]',
  '> 2026/11/21 14:04:28.000903323  length=4 from=0 to=3',
  ' 02 68 0a',
  ' 69',
  '> 2026/11/21 14:04:28.000903361  length=2 from=4 to=5',
  ' 03 65',
  '2026/11/21 14:04:29 socat[2] N socket 1 (fd 5) is at EOF',
  '',
].join('\n');

test('parses complete packets regardless of chunk boundaries', () => {
  for (const size of [1, 7, text.length]) {
    const notices: string[] = [];
    const parser = new PacketDumpParser((line) => notices.push(line));
    const packets: string[] = [];
    for (let offset = 0; offset < text.length; offset += size)
      packets.push(...parser.push(text.slice(offset, offset + size)).map((packet) => packet.toString('latin1')));
    expect(packets).toEqual(['\x02h\ni', '\x03e']);
    expect(notices).toHaveLength(2);
  }
});
