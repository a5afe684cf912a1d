import { useMutation } from '@tanstack/react-query';
import { Component, type ReactNode, Suspense, useEffect, useState } from 'react';
import { Link, useSearchParams } from 'wouter';
import { ApiError } from '../data/api.ts';
import { ago, number, sentence } from '../data/format.ts';
import { pageOf } from '../data/remedy-pages.ts';
import { denial } from '../data/session.ts';
import type { State, Tone } from '../data/states.ts';
import type { Remedy } from '../data/types.ts';
import { Icon, type IconName } from './icon.tsx';

type Parent<Props = unknown> = Props & { children?: ReactNode };

/** Like `useState`, but keeps the value in the query string, so that each view has an address. */
export function useParam(name: string): [string, (value: string) => void] {
  const [params, setParams] = useSearchParams();
  const set = (value: string) => {
    const next = new URLSearchParams(location.search);
    if (value === '') next.delete(name);
    else next.set(name, value);
    setParams(next, { replace: true });
  };
  return [params.get(name) ?? '', set];
}

/** Returns the current time in milliseconds, and renders again at the given interval. */
export function useNow(everyMs: number): number {
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), everyMs);
    return () => clearInterval(timer);
  }, [everyMs]);
  return now;
}

export function Page({
  title,
  state,
  about,
  actions,
  children,
}: Parent<{ title: string; state?: State; about?: ReactNode; actions?: ReactNode }>) {
  useEffect(() => {
    document.title = `${title} · Ruche`;
  }, [title]);
  return (
    <>
      <header className="row spread">
        <div>
          <div className="row">
            <h1>{title}</h1>
            {state && <Badge {...state} />}
          </div>
          <p className="muted">{about}</p>
        </div>
        {actions && <div className="row actions">{actions}</div>}
      </header>
      {children}
    </>
  );
}

export function Card({ title, aside, children }: Parent<{ title: ReactNode; aside?: ReactNode }>) {
  return (
    <section className="card">
      <header className="row spread">
        <h2>{title}</h2>
        <div className="row muted">{aside}</div>
      </header>
      {children}
    </section>
  );
}

export function Badge({ tone, label }: State) {
  return (
    <span className={`badge ${tone}`}>
      <Icon name={tone} />
      {label}
    </span>
  );
}

export function Notice({ tone, children }: Parent<{ tone: Tone }>) {
  return (
    <div className={`notice ${tone}`} role={tone === 'bad' ? 'alert' : 'status'}>
      <Icon name={tone} />
      <div className="row spread">{children}</div>
    </div>
  );
}

/** Links to the pages that have the remedies of a message. The message itself has their commands. */
export function RemedyLinks({ remedies }: { remedies: readonly Remedy[] }) {
  const pages = new Map(remedies.flatMap((remedy) => pageOf(remedy) ?? []).map(({ href, label }) => [href, label]));
  return Array.from(pages, ([href, label]) => (
    <Link key={href} className="button" href={href}>
      {label}
    </Link>
  ));
}

export const Failure = ({ error }: { error: Error | null | undefined }) =>
  error && (
    <Notice tone="bad">
      {sentence(error.message)}
      {error instanceof ApiError && <RemedyLinks remedies={error.remedies} />}
    </Notice>
  );

export function Loading({ error }: { error?: Error | null }) {
  return error ? (
    <Failure error={error} />
  ) : (
    <p className="empty" role="status">
      <Icon name="busy" />
      Loading…
    </p>
  );
}

export function Empty({ title, children }: Parent<{ title: string }>) {
  return (
    <div className="empty">
      <strong>{title}</strong>
      {children}
    </div>
  );
}

/** Fills a page that has no objects yet, and suggests a command. */
export function Blank({ icon, title, command, children }: Parent<{ icon: IconName; title: string; command: string }>) {
  return (
    <div className="card empty blank">
      <span className="hexagon">
        <Icon name={icon} />
      </span>
      <h2>{title}</h2>
      {children}
      <Command text={command} />
    </div>
  );
}

/** Leads from an empty page to the editor, if the user may deploy. */
export const DeployLink = ({ children = 'Deploy a Compose file' }: Parent) =>
  !denial.create() && (
    <Link className="button primary" href="/deploy">
      {children}
    </Link>
  );

export const NameLink = ({ kind, name }: { kind: 'network' | 'secret' | 'config' | 'user'; name: string }) => (
  <Link className="name" href={`/${kind}s/${name}`}>
    <Icon name={kind} />
    {name}
  </Link>
);

export function NotFound({ what }: { what: string }) {
  return (
    <Page title="Not found">
      <Empty title={`This ${what} does not exist, or you may not see it`}>
        <Link href="/" className="button">
          Go to the overview
        </Link>
      </Empty>
    </Page>
  );
}

/** Shows a spinner while its children load their code, and an error if they fail. */
export class Boundary extends Component<Parent, { error?: Error }> {
  override state: { error?: Error } = {};
  static getDerivedStateFromError = (error: Error) => ({ error });

  override render() {
    if (this.state.error)
      return <Notice tone="bad">This view failed ({this.state.error.message}). Reload the page.</Notice>;
    return <Suspense fallback={<Loading />}>{this.props.children}</Suspense>;
  }
}

export function Stat({ label, value, of, children }: Parent<{ label: string; value: ReactNode; of?: number }>) {
  return (
    <div className="card stat">
      <span className="muted">{label}</span>
      <strong>
        {typeof value === 'number' ? number(value) : value}
        {of !== undefined && <span className="muted"> / {number(of)}</span>}
      </strong>
      <small>{children}</small>
    </div>
  );
}

/** A bar that illustrates a number. The number must also appear as text. */
export function Bar({ value, max, tone }: { value: number; max: number; tone?: Tone }) {
  return (
    <span className={`bar ${tone ?? ''}`}>
      <span style={{ width: `${max > 0 ? Math.min(100, (100 * value) / max) : 0}%` }} />
    </span>
  );
}

export function Meter({
  label,
  value,
  max,
  format,
}: {
  label: string;
  value: number;
  max: number;
  format: (value: number) => string;
}) {
  return (
    <div className="field">
      <div className="row spread">
        {label}
        <span className="muted">{max > 0 ? `${format(value)} of ${format(max)}` : 'No samples yet'}</span>
      </div>
      <Bar value={value} max={max} />
    </div>
  );
}

export function Ago({ time }: { time: string }) {
  return (
    <time className="muted" dateTime={time} title={time}>
      {ago(useNow(15_000) - Date.parse(time))}
    </time>
  );
}

export function Command({ text, noun = 'command' }: { text: string; noun?: string }) {
  const copy = useMutation({ mutationFn: (value: string) => navigator.clipboard.writeText(value) });
  return (
    <>
      <div className="command">
        <code>
          {Array.from(text.matchAll(/(\S+)|\s+/g), ({ 0: part, 1: word, index }) =>
            word ? (
              <span key={index} className="word">
                {word}
              </span>
            ) : (
              part
            ),
          )}
        </code>
        <button type="button" className="quiet" aria-label={`Copy the ${noun}`} onClick={() => copy.mutate(text)}>
          <Icon name={copy.isSuccess && copy.variables === text ? 'good' : 'copy'} />
        </button>
      </div>
      <Failure error={copy.error} />
    </>
  );
}

export function Search({ label }: { label: string }) {
  const [text, setText] = useParam('q');
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={text}
      onChange={(event) => setText(event.target.value)}
    />
  );
}

/** Returns a function that reports whether a text matches the page's `Search` field. */
export function useMatcher(): (text: string) => boolean {
  const wanted = useParam('q')[0].toLowerCase();
  return (text) => wanted === '' || text.toLowerCase().includes(wanted);
}

/** Shows one of several views. The first is at `base`, and each other one is at `base/NAME`. */
export function Tabs({
  base,
  current,
  views,
}: {
  base: string;
  current: string | undefined;
  views: Record<string, ReactNode>;
}) {
  const names = Object.keys(views);
  const shown = names.find((name) => name === current) ?? names[0] ?? '';
  return (
    <>
      <nav className="tabs" aria-label="Views">
        {names.map((name, at) => (
          <Link key={name} href={at === 0 ? base : `${base}/${name}`} aria-current={name === shown && 'page'}>
            {sentence(name)}
          </Link>
        ))}
      </nav>
      <Boundary key={`${base}/${shown}`}>{views[shown]}</Boundary>
    </>
  );
}

const PAGE_ROWS = 50;

/** A table that shows its rows in steps. `columns` maps each heading to the content of its cells. */
export function Table<Row extends { ID: string }>({
  rows,
  columns,
  empty,
  step = PAGE_ROWS,
}: {
  rows: readonly Row[];
  columns: Record<string, (row: Row) => ReactNode>;
  empty: string;
  step?: number;
}) {
  const [limit, setLimit] = useState(step);
  if (rows.length === 0) return <p className="empty">{empty}</p>;
  return (
    <>
      <div className="table">
        <table>
          <thead>
            <tr>
              {Object.keys(columns).map((heading) => (
                <th key={heading} data-heading={heading}>
                  {heading}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.slice(0, limit).map((row) => (
              <tr key={row.ID}>
                {Object.entries(columns).map(([heading, cell]) => {
                  const content = cell(row);
                  return (
                    <td key={heading} data-heading={heading} className={content === '–' ? 'none' : undefined}>
                      {content}
                    </td>
                  );
                })}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {rows.length > limit && (
        <button type="button" onClick={() => setLimit(2 * limit)}>
          Show more ({number(rows.length - limit)} remaining)
        </button>
      )}
    </>
  );
}
