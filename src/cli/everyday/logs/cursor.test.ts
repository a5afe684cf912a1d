import { expect, test } from 'vitest';
import type { LogMessage } from '../../../contract/index.ts';
import { fixedTimestampOf } from '../../../model/index.ts';
import { LogCursor } from './cursor.ts';

const timeOf = (second: number) => fixedTimestampOf(second * 1_000);
const end = (second: number): LogMessage => ({ Type: 'end', Time: timeOf(second) });
const missing = (Node: string): LogMessage => ({ Type: 'missing', Node, Error: 'it is down' });
function line(TaskID: string, second: number): LogMessage {
  const origin = { ServiceID: 'id', TaskID, Task: 'web.1', Node: 'node1' };
  return { Type: 'line', Time: timeOf(second), ...origin, Stream: 'stdout', Text: '' };
}

function setUp(query: string, ...messages: LogMessage[]) {
  const cursor = new LogCursor(
    { service: ['web'], ...Object.fromEntries(new URLSearchParams(query)) },
    () => 10_000_000,
  );
  const accept = (...more: LogMessage[]) => more.map((message) => cursor.accept(message));
  accept(...messages);
  const resume = () => {
    const { service, ...rest } = cursor.resume();
    expect(service).toEqual(['web']);
    return rest;
  };
  return { accept, resume };
}

test('drops exactly the lines that an earlier response has delivered', () => {
  const { accept, resume } = setUp('', end(100), line('a', 500), line('a', 510), line('a', 510), line('b', 505));
  expect(resume()).toEqual({ since: timeOf(450) });
  expect(accept(line('a', 500), line('b', 505), line('a', 510), line('a', 510))).toEqual([false, false, false, false]);
  expect(accept(line('a', 510), line('b', 506), line('c', 490))).toEqual([true, true, true]);
  resume();
  expect(accept(line('a', 510), line('a', 510), line('a', 510), line('a', 510))).toEqual([false, false, false, true]);
});

test('never goes back before the tail or the requested time', () => {
  expect(setUp('tail=5').resume()).toEqual({ tail: '5' });
  expect(setUp('tail=5', line('a', 500), line('a', 510)).resume()).toEqual({ since: timeOf(500) });
  expect(setUp('tail=0', end(500)).resume()).toEqual({ since: timeOf(500) });
  expect(setUp('tail=0', missing('node2'), end(500), line('a', 900)).resume()).toEqual({ since: timeOf(500) });
  expect(setUp(`since=${timeOf(500)}`, line('a', 510)).resume()).toEqual({ since: timeOf(500) });
});

test('goes back for a task with a backlog, but not for one that has long been quiet', () => {
  const { resume } = setUp('', end(100), line('quiet', 110), line('a', 900), line('behind', 300));
  expect(resume()).toEqual({ since: timeOf(300) });
});

test('goes back for a node for as long as it is missing', () => {
  const { accept, resume } = setUp('', end(100), line('a', 500), missing('node2'), line('a', 900));
  expect(resume()).toEqual({ since: timeOf(440) });
  accept(missing('node2'), end(910), line('a', 2_000));
  expect(resume()).toEqual({ since: timeOf(440) });
  accept(missing('node2'), end(2_010), { Type: 'resumed', Node: 'node2' }, line('a', 3_000));
  expect(resume()).toEqual({ since: timeOf(2_940) });
});

test('does not skip ahead because of a node with a wrong clock', () => {
  expect(setUp('', end(100), line('a', 99_999)).resume()).toEqual({ since: timeOf(9_940) });
});
