import { type KeyboardEvent, use, useMemo, useState } from 'react';
import { useLocation } from 'wouter';
import { CloseContext, requestAction } from '../components/action.tsx';
import { Icon, type IconName } from '../components/icon.tsx';
import { type Cluster, useCluster } from '../data/cluster.ts';
import { sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { isActive, taskName } from '../data/states.ts';
import { switchTheme } from '../data/theme.ts';
import { visibleSections } from './sections.ts';

const MAX_RESULTS = 30;

interface Entry {
  readonly label: string;
  readonly kind: string;
  readonly icon: IconName;
  readonly href?: string;
  readonly run?: () => void;
}

/** Yields everything that the palette can open, with the most general entries first. */
function* entriesOf(cluster: Cluster): Generator<Entry> {
  const { services, stacks, nodes, named, tasks } = cluster;
  const action = (label: string, href: string): Entry => ({
    label,
    href,
    kind: 'Action',
    icon: 'action',
    run: () => requestAction(label),
  });
  for (const section of visibleSections()) yield { ...section, kind: 'Page' };
  yield { label: 'Your account', kind: 'Page', icon: 'user', href: '/account' };
  yield { label: 'Switch theme', kind: 'Action', icon: 'theme', run: switchTheme };
  if (!denial.create()) yield { label: 'Deploy a Compose file', kind: 'Action', icon: 'action', href: '/deploy' };
  for (const label of stacks)
    yield { label, kind: 'Stack', icon: 'stack', href: `/stacks/${encodeURIComponent(label)}` };
  for (const { Name } of services) yield { label: Name, kind: 'Service', icon: 'services', href: `/services/${Name}` };
  for (const { ID, Name } of nodes) yield { label: Name, kind: 'Node', icon: 'nodes', href: `/nodes/${ID}` };
  for (const { Kind, Name } of Object.values(named).flat())
    yield { label: Name, kind: sentence(Kind), icon: Kind, href: `/${Kind}s/${Name}` };
  if (!denial.create()) yield* Object.keys(named).map((kind) => action(`Create a ${kind}`, `/${kind}s`));
  if (!denial.admin()) yield* [action('Create a user', '/users'), action('Add a node', '/nodes')];
  yield* [action('Create a token', '/account'), action('Change password', '/account')];
  for (const { Name, Stack } of services) {
    yield { label: `Logs of ${Name}`, kind: 'Page', icon: 'audit', href: `/services/${Name}/logs` };
    if (!denial.operate(Stack))
      yield* ['Scale', 'Update', 'Restart', 'Roll back'].map((verb) => action(`${verb} ${Name}`, `/services/${Name}`));
  }
  for (const { Kind, Name, Stack } of [...named.secret, ...named.config])
    if (!denial.operate(Stack)) yield action(`Rotate ${Name}`, `/${Kind}s/${Name}`);
  if (!denial.privilege('nodes'))
    for (const { ID, Name, Availability } of nodes)
      yield action(`${Availability === 'drain' ? 'Activate' : 'Drain'} ${Name}`, `/nodes/${ID}`);
  for (const task of tasks.filter(isActive))
    yield { label: taskName(cluster, task), kind: 'Task', icon: 'map', href: `/tasks/${task.ID}` };
}

/** Returns the entries that contain all words of the text. Exact matches come first. */
function search(entries: readonly Entry[], text: string): Entry[] {
  const query = text.trim().toLowerCase();
  const words = query.split(/\s+/);
  const found = entries.filter(({ label, kind }) =>
    words.every((word) => `${label} ${kind}`.toLowerCase().includes(word)),
  );
  const { exact = [], other = [] } = Object.groupBy(found, ({ label }) =>
    label.toLowerCase() === query ? 'exact' : 'other',
  );
  return [...exact, ...other].slice(0, MAX_RESULTS);
}

const reveal = (element: HTMLElement | null) => void element?.scrollIntoView({ block: 'nearest' });

export function Palette() {
  const cluster = useCluster();
  const close = use(CloseContext);
  const [, navigate] = useLocation();
  const [text, setText] = useState('');
  const [selected, select] = useState(0);
  const entries = useMemo(() => [...entriesOf(cluster)], [cluster]);
  const results = useMemo(() => search(entries, text), [entries, text]);
  const choose = ({ href, run }: Entry) => {
    close?.();
    if (href !== undefined) navigate(href);
    run?.();
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: results.length - 1 }[event.key];
    if (step !== undefined) select((selected + step) % results.length || 0);
    else if (event.key === 'Enter' && results[selected]) choose(results[selected]);
    else return;
    event.preventDefault();
  };
  return (
    <>
      <input
        role="combobox"
        aria-label="Search or run a command"
        aria-expanded
        aria-controls="results"
        aria-activedescendant={results[selected] && `result-${selected}`}
        placeholder="Search, or try “scale web”"
        autoCapitalize="none"
        spellCheck={false}
        value={text}
        onKeyDown={onKeyDown}
        onChange={(event) => {
          setText(event.target.value);
          select(0);
        }}
      />
      <div id="results" role="listbox" aria-label="Results">
        {results.map((entry, at) => (
          <button
            type="button"
            role="option"
            tabIndex={-1}
            key={entry.label + entry.href}
            id={`result-${at}`}
            ref={at === selected ? reveal : null}
            aria-selected={at === selected}
            onClick={() => choose(entry)}
          >
            <Icon name={entry.icon} />
            <span>{entry.label}</span>
            <small>{entry.kind}</small>
          </button>
        ))}
      </div>
      {results.length === 0 && (
        <p className="empty" role="status">
          Nothing matches.
        </p>
      )}
      <small className="hints">
        <kbd>↑</kbd> <kbd>↓</kbd> select · <kbd>Enter</kbd> opens · <kbd>?</kbd> on any page lists the shortcuts
      </small>
    </>
  );
}
