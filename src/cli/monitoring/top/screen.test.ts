import { expect, test } from 'vitest';
import type { FeedObject } from '../../../contract/index.ts';
import type { LogView } from './logs.ts';
import { logLines, wrap } from './screen.ts';

test('wraps by columns, so that wide characters are not cut off', () => {
  expect(wrap('a日本語✅🐝한é', 4)).toEqual(['a日', '本語', '✅🐝', '한é']);
  expect(wrap('', 4)).toEqual(['']);
});

test('scrolls through the wrapped rows of a log, and stops at its start', () => {
  const lines = ['a1', 'b2', 'a3'].map((text) => ({ time: '2026-01-01T00:00:00Z', taskId: 't', text }));
  const shown = (offset: number, filter = '') => {
    const view: LogView = { kind: 'log', parent: {} as FeedObject, filter, lines, paused: { lines, offset } };
    return logLines({ objects: new Map(), usage: new Map() }, view, 14, 3)
      .map(({ text }) => text.at(-1))
      .join('');
  };
  expect([shown(0), shown(1), shown(Number.MAX_SAFE_INTEGER), shown(0, 'a')]).toEqual(['2a3', 'b2a', 'a1b', '1a3']);
});
