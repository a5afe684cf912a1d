import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { type LabelRule, labelInGroup, labelRegistry, releaseOfLevel } from '../../src/model/index.ts';

const PAGE = new URL('../../docs/reference/labels.md', import.meta.url).pathname;

function describePrivilege(name: string, { scope, privilege }: LabelRule): string {
  if (scope === 'cluster') return 'the admin role';
  if (privilege === 'none') return 'none';
  if (privilege === 'label') return `\`label:${name}\``;
  return typeof privilege === 'string' ? `\`${privilege}\`` : `\`${privilege.name}:VALUE\``;
}

function row([name, rule]: readonly [string, LabelRule]): string {
  const names = rule.hasGroups ? [name, labelInGroup(name, 'NAME')] : [name];
  const cells = [
    names.map((each) => `\`${each}\``).join(', '),
    rule.canBeOff ? `${rule.type.name}, or off` : rule.type.name,
    rule.default ?? rule.defaultText ?? 'none',
    describePrivilege(name, rule),
    rule.level === undefined ? rule.description : `${rule.description} New in ${releaseOfLevel[rule.level]}.`,
  ];
  return `| ${cells.join(' | ')} |`;
}

/** Returns `http` for `ruche.http.host`. The labels of one topic keep the order of the registry. */
const topicOf = (name: string) => name.split(/[.-]/)[1] ?? '';

/** @param scope A scope of labels, or `internal`. */
function table(scope: string): string {
  const rows = Object.entries<LabelRule>(labelRegistry)
    .filter(([, rule]) => (rule.isInternal ? 'internal' : rule.scope) === scope)
    .sort(([a], [b]) => topicOf(a).localeCompare(topicOf(b)))
    .map(row);
  if (rows.length === 0) return `This version defines no ${scope} labels.`;
  return ['| Label | Value | Default | Privilege | Description |', '|---|---|---|---|---|', ...rows].join('\n');
}

test('the label reference matches the registry (regenerate it with --update)', async () => {
  let page = readFileSync(PAGE, 'utf8');
  for (const scope of ['service', 'container', 'cluster', 'internal']) {
    const section = new RegExp(`(?<=<!-- ${scope}:start -->).*(?=<!-- ${scope}:end -->)`, 's');
    expect(page).toMatch(section);
    page = page.replace(section, () => `\n\n${table(scope)}\n\n`);
  }
  await expect(page).toMatchFileSnapshot(PAGE);
});
