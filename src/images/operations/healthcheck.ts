import { parseDuration } from '../../model/index.ts';
import type { ImageRunConfig } from '../resolved-image.ts';
import { expand, parseJsonList } from './shell-words.ts';

type Healthcheck = NonNullable<ImageRunConfig['Healthcheck']>;

const DURATIONS: Readonly<Record<string, 'Interval' | 'Timeout' | 'StartPeriod' | 'StartInterval'>> = {
  interval: 'Interval',
  timeout: 'Timeout',
  'start-period': 'StartPeriod',
  'start-interval': 'StartInterval',
};
/** Docker rejects durations shorter than 1 ms. */
const MIN_NANOSECONDS = 1_000_000;

/** Parses `NONE` or `[--interval=30s …] CMD command`, as described under HEALTHCHECK in the Dockerfile reference. */
export function parseHealthcheck(args: string): Healthcheck {
  const options: Record<string, number> = {};
  let remaining = args;
  for (let match = OPTION.exec(remaining); match !== null; match = OPTION.exec(remaining)) {
    const [matched, name = '', value = ''] = match;
    const [field, number] = parseOption(name, expand(value, new Map()));
    // Zero selects the default, and Docker omits it.
    if (number !== 0) options[field] = number;
    remaining = remaining.slice(matched.length);
  }
  const [, kind = '', command = ''] = /^(\S+)\s*(.*)$/s.exec(remaining) ?? [];
  if (kind.toUpperCase() === 'NONE') {
    if (command !== '' || Object.keys(options).length > 0) throw new Error('HEALTHCHECK NONE takes no arguments');
    return { Test: ['NONE'] };
  }
  if (kind.toUpperCase() !== 'CMD') throw new Error(`Unknown type ${JSON.stringify(kind)} in HEALTHCHECK (try CMD)`);
  if (command === '') throw new Error('Missing command after HEALTHCHECK CMD');
  return { Test: parseTest(command), ...options };
}

const OPTION = /^--([a-z-]+)=(\S+)\s+/;

function parseOption(name: string, value: string): [string, number] {
  if (name === 'retries') {
    if (!/^\d{1,9}$/.test(value)) throw new Error(`--retries invalid: ${value}`);
    return ['Retries', Number(value)];
  }
  const field = DURATIONS[name];
  if (field === undefined) throw new Error(`Unknown flag: ${name}`);
  const nanoseconds = parseDuration(value);
  if (nanoseconds === undefined) throw new Error(`invalid duration ${JSON.stringify(value)}`);
  if (nanoseconds !== 0 && nanoseconds < MIN_NANOSECONDS)
    throw new Error(`Interval ${JSON.stringify(name)} cannot be less than 1ms`);
  return [field, nanoseconds];
}

function parseTest(command: string): readonly string[] {
  const list = parseJsonList(command);
  if (list?.length === 0) throw new Error('Missing command after HEALTHCHECK CMD');
  return list === undefined ? ['CMD-SHELL', command] : ['CMD', ...list];
}
