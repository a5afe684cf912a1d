// @slow

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { RucheError } from '../base/index.ts';
import { expandContainer } from '../model/index.ts';
import { expandTemplate, type TemplateContext } from './expand.ts';

const context: TemplateContext = {
  Service: { ID: 'sid', Name: 'web', Labels: { 'a.b': 'x', zone: 'east', empty: '' } },
  Node: { ID: 'nid', Hostname: 'h1', Platform: { Architecture: 'x86_64', OS: 'linux' } },
  Task: { ID: 'tid', Name: 'web.3.tid', Slot: '3' },
};

describe('template expansion', () => {
  test.each([
    ['plain', 'plain'],
    ['{{.Service.Name}}-{{.Task.Slot}}', 'web-3'],
    ['{{ .Node.Platform.OS }}/{{.Node.Platform.Architecture}}', 'linux/x86_64'],
    ['{{.Service.Labels.zone}}', 'east'],
    ['{{index .Service.Labels "a.b"}}', 'x'],
    ['[{{index .Service.Labels "none"}}]', '[]'],
    ['{{ join "-" .Service.Name .Task.Slot }}', 'web-3'],
    ['{{.Service.Name | printf "%s-%s" "a"}}', 'a-web'],
    ['{{printf "%q %d%%" "a" 5}}', '"a" 5%'],
    ['{{if eq .Task.Slot "3"}}first{{else}}other{{end}}', 'first'],
    ['{{if eq .Task.Slot "1" "2"}}a{{else if .Service.Labels.empty}}b{{else}}c{{end}}', 'c'],
    ['{{with .Node}}{{.ID}}{{end}}', 'nid'],
    ['a {{- "b" -}} c', 'abc'],
    ['a{{/* no */}}b', 'ab'],
    ['{{len .Service.Name}}{{not true}}', '3false'],
    ['{{(index .Service.Labels "zone") | len}}', '4'],
    ['{{slice .Service.Name 1 2}}{{`raw`}}', 'eraw'],
    ['{{.Service}}', '{sid web map[a.b:x empty: zone:east]}'],
    ['}} {{"}}"}}', '}} }}'],
    ['{{or .Service.Labels.empty "d"}}{{and "a" "b"}}', 'db'],
    ['{{html "<a>"}}{{urlquery "a b"}}', '&lt;a&gt;a+b'],
  ])('%s → %s', (text, expanded) => {
    expect(expandTemplate(text, context)).toBe(expanded);
  });

  test('supports the extra functions of templated configs', () => {
    expect(expandTemplate('{{env "A"}}', context, { env: (name) => `<${name}>` })).toBe('<A>');
  });
});

test('rejects a template with unbounded output before it exhausts memory', () => {
  const doubled = `{{with "0123456789"}}${'{{with printf "%s%s" . .}}'.repeat(40)}{{.}}${'{{end}}'.repeat(41)}`;
  const repeated = `{{with printf "%s%s" "${'x'.repeat(60_000)}" ""}}${'{{.}}'.repeat(30_000)}{{end}}`;
  for (const text of [doubled, repeated])
    expect(() => expandTemplate(text, context)).toThrow('the result exceeds 1048576 characters');
});

describe("invalid templates are rejected with Go's error messages", () => {
  const type = 'struct { ID string; Hostname string; Platform template.Platform }';
  test.each([
    ['{{', 'template: expansion:1: unclosed action'],
    ['a\n{{.Node.ID', 'template: expansion:2: unclosed action'],
    [
      '{{.Foo}}',
      'template: expansion:1:2: executing "expansion" at <.Foo>: can\'t evaluate field Foo in type *template.Context',
    ],
    [
      '{{.Node.Nope}}',
      `template: expansion:1:7: executing "expansion" at <.Node.Nope>: can't evaluate field Nope in type ${type}`,
    ],
    [
      '{{.Service.Labels.x}}',
      'template: expansion:1:10: executing "expansion" at <.Service.Labels.x>: map has no entry for key "x"',
    ],
    ['{{nope}}', 'template: expansion:1: function "nope" not defined'],
    ['{{}}', 'template: expansion:1: missing value for command'],
    ['{{.Node.ID |}}', 'template: expansion:1: missing value for command'],
    ['{{if true}}', 'template: expansion:1: unexpected EOF'],
    ['{{end}}', 'template: expansion:1: unexpected {{end}}'],
    ['{{"a}}', 'template: expansion:1: unterminated quoted string'],
    ['{{$x}}', 'template: expansion:1: undefined variable "$x"'],
    ['{{range .Service.Labels}}{{end}}', 'template: expansion:1: "range" is not supported here'],
    [
      '{{.Node.constructor}}',
      `template: expansion:1:7: executing "expansion" at <.Node.constructor>: can't evaluate field constructor in type ${type}`,
    ],
  ])('%j', (text, message) => {
    expect(() => expandTemplate(text, context)).toThrow(message);
  });

  test('arbitrary input never throws anything but a RucheError', async () => {
    const templateLike = fc.string({
      unit: fc.constantFrom(
        '{{',
        '}}',
        '.',
        'Node',
        '.ID',
        ' ',
        '"',
        '(',
        ')',
        '|',
        'if',
        'end',
        'else',
        'x',
        '-',
        '5',
        '/*',
        'len',
        'index',
        '\n',
      ),
      maxLength: 12,
    });
    await fc.assert(
      fc.property(templateLike, (text) => {
        try {
          expandTemplate(text, context);
        } catch (error) {
          expect(error).toBeInstanceOf(RucheError);
        }
      }),
      { numRuns: 1000 },
    );
  });
});

test('expands the same container fields as Swarm', () => {
  const container = {
    Image: '{{.Node.ID}}',
    Args: ['{{.Node.ID}}'],
    Env: ['{{.Node.ID}}={{.Node.ID}}', 'BARE{{'],
    Hostname: '{{.Node.Hostname}}-{{.Task.Slot}}',
    Mounts: [
      {
        Source: '{{.Service.Name}}',
        Target: '/{{.Task.Slot}}',
        VolumeOptions: { Labels: { l: '{{.Task.ID}}' }, DriverConfig: { Name: '{{', Options: { o: '{{.Node.ID}}' } } },
      },
    ],
  };
  expect(expandContainer(container, context)).toEqual({
    Image: '{{.Node.ID}}',
    Args: ['{{.Node.ID}}'],
    Env: ['{{.Node.ID}}=nid', 'BARE{{'],
    Hostname: 'h1-3',
    Mounts: [
      {
        Source: 'web',
        Target: '/3',
        VolumeOptions: { Labels: { l: 'tid' }, DriverConfig: { Name: '{{', Options: { o: 'nid' } } },
      },
    ],
  });
});

describe('rejects templates that would block the daemon', () => {
  const nested = (open: string, inner: string, close: string, depth: number) =>
    open.repeat(depth) + inner + close.repeat(depth);

  test.each([
    ['nested parentheses', `{{${nested('(', '1', ')', 20_000)}}}`],
    ['nested branches', nested('{{if 1}}', 'x', '{{end}}', 501)],
    ['nested branches', `{{if 0}}${'{{else if 0}}'.repeat(500)}{{end}}`],
    ['too expensive to evaluate', '{{1}}'.repeat(100_000)],
    ['the result is too large', `{{join "${'x'.repeat(100_000)}" ${'1 '.repeat(4_000)}}}`],
  ])('%s (%#)', (reason, text) => {
    expect(() => expandTemplate(text, context)).toThrow(reason);
  });

  test('many templates that are each within the budget', () => {
    const Env = (count: number) =>
      Array.from({ length: count }, (_, index) => `A${index}={{"\\\\"${'|js'.repeat(17)}}}`);
    expect(expandContainer({ Env: Env(1) }, context).Env?.[0]).toHaveLength(3 + 2 ** 17);
    expect(() => expandContainer({ Env: Env(150) }, context)).toThrow('too expensive to evaluate');
  });
});

// If each template copied the labels, this test would take minutes.
test('expands many templates of a service that has many labels', () => {
  const indexes = Array.from({ length: 80_000 }, (_, index) => index);
  const Labels = Object.fromEntries(indexes.map((index) => [`k${index}`, `${index}`]));
  const Env = indexes.slice(0, 5_000).map((index) => `V={{.Task.Slot}}${index}`);
  const expanded = expandContainer({ Env }, { ...context, Service: { ...context.Service, Labels } });
  expect(expanded.Env?.at(-1)).toBe('V=34999');
});

test('the fields that managers expand for every task have small budgets', () => {
  const expensive = `{{"\\\\"${'|js'.repeat(15)}|len}}`;
  const long = `{{/*${' '.repeat(100_000)}*/}}`;
  for (const text of [expensive, long])
    for (const container of [{ Hostname: text }, { Mounts: [{ Source: text }] }])
      expect(() => expandContainer(container, context)).toThrow('too expensive to evaluate');
  const ordinary = '{{.Service.Name}}-{{.Task.Slot}}';
  const Mounts = Array.from({ length: 30 }, () => ({ Source: ordinary }));
  expect(expandContainer({ Hostname: ordinary, Mounts }, context).Mounts).toHaveLength(30);
});
