import { useVirtualizer } from '@tanstack/react-virtual';
import { useEffect, useRef, useState } from 'react';
import { COMMAND } from '../../src/commands/names.ts';
import { messageOf } from '../data/api.ts';
import { findTask, useCluster } from '../data/cluster.ts';
import { clock, count, quote } from '../data/format.ts';
import {
  type FoundLine,
  type LogLine,
  MAX_SEARCH_LINES,
  mergeLogLines,
  readPlainLog,
  type SearchResult,
  type SearchScope,
  searchLogs,
  toPattern,
} from '../data/logs.ts';
import { serviceColor, taskName } from '../data/states.ts';
import { Command, Notice, Search, useMatcher, useParam } from './basics.tsx';

const MAX_LINES = 10_000;
const FLUSH_MS = 150;
const TYPING_PAUSE_MS = 400;
const LINE_PIXELS = 21;
/** A browser opens only six connections to a server, so more sources than this are polled. */
const MAX_STREAMS = 2;

/** The matches of a search can be days old. */
const day = new Intl.DateTimeFormat(undefined, { month: 'short', day: '2-digit' });

function useLog(sources: readonly string[]) {
  const [lines, setLines] = useState<readonly LogLine[]>([]);
  const [problem, setProblem] = useState<string>();
  const key = sources.join(' ');
  useEffect(() => {
    const stop = new AbortController();
    const paths = key.split(' ');
    const received: LogLine[] = [];
    const problems = new Map<string, string | undefined>();
    const onLine = (line: LogLine) => {
      // Timers rarely fire in a hidden tab.
      if (received.push(line) > 2 * MAX_LINES) received.splice(0, MAX_LINES);
    };
    setLines([]);
    for (const path of paths)
      void readPlainLog(path, {
        follow: paths.length <= MAX_STREAMS,
        signal: stop.signal,
        onLine,
        onProblem: (message) => problems.set(path, message),
      });
    const timer = setInterval(() => {
      setProblem([...problems.values()].find(Boolean));
      const added = received.splice(0);
      if (added.length > 0) setLines((old) => mergeLogLines(old, added, MAX_LINES));
    }, FLUSH_MS);
    return () => {
      stop.abort();
      clearInterval(timer);
    };
  }, [key]);
  return { lines, problem };
}

/** Searches current and past logs once the user has stopped typing. The result is undefined until it is complete. */
function useSearch(scope: SearchScope, text: string): SearchResult | undefined {
  const [search, setSearch] = useState<{ readonly key: string; readonly result: SearchResult }>();
  const key = JSON.stringify([scope, text]);
  useEffect(() => {
    const [scope, text]: [SearchScope, string] = JSON.parse(key);
    if (text === '') return;
    const stop = new AbortController();
    const timer = setTimeout(async () => {
      const result = await searchLogs(scope, text, stop.signal).catch((error: unknown) => ({
        lines: [],
        problems: [`Only recent lines are shown, because the search has failed (${messageOf(error)}).`],
      }));
      if (!stop.signal.aborted) setSearch({ key, result });
    }, TYPING_PAUSE_MS);
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [key]);
  return text !== '' && search?.key === key ? search.result : undefined;
}

/** Returns the lines of a search, and the followed lines that it does not have. */
function withNewerLines(found: readonly LogLine[], followed: readonly LogLine[]): readonly LogLine[] {
  const newest = new Map(found.map(({ taskId, time }) => [taskId, time]));
  const newer = followed.filter(({ taskId, time }) => time > (newest.get(taskId) ?? ''));
  return mergeLogLines(found, newer, MAX_LINES);
}

/** Follows the merged logs of `scope`. A search also covers older lines and past tasks. `name` is used for the download. */
export default function Logs({ scope, name, command }: { scope: SearchScope; name: string; command: string }) {
  const cluster = useCluster();
  const sources = scope.task === undefined ? scope.services.map((id) => `/services/${id}`) : [`/tasks/${scope.task}`];
  const { lines, problem } = useLog(sources);
  const [searchText] = useParam('q');
  const search = useSearch(scope, searchText);
  const [paused, setPaused] = useState<readonly LogLine[]>();
  const matches = useMatcher();
  const nameOf = (line: LogLine | FoundLine) => {
    if ('taskName' in line) return line.taskName;
    const task = findTask(line.taskId);
    return task ? taskName(cluster, task) : line.taskId.slice(0, 12);
  };
  const colorOf = (line: LogLine | FoundLine) =>
    serviceColor(cluster, 'serviceId' in line ? line.serviceId : (findTask(line.taskId)?.ServiceID ?? ''));
  const matching = (paused ?? lines).filter((line) => matches(line.text));
  const shown = search === undefined ? matching : withNewerLines(search.lines, matching);
  const isSearching = searchText !== '' && search === undefined;
  const emptyText = isSearching ? 'Searching…' : searchText === '' ? 'Waiting for output…' : 'No lines match.';
  const searchCommand = [
    COMMAND.logs,
    ...scope.services.map((id) => cluster.serviceById.get(id)?.Name ?? id),
    ...(scope.task === undefined ? [] : ['--task', scope.task]),
    `-i --grep ${quote(toPattern(searchText))}`,
  ].join(' ');
  const box = useRef<HTMLDivElement>(null);
  const isAtEnd = useRef(true);
  const lastScrollTop = useRef(0);
  const rows = useVirtualizer({
    count: shown.length,
    getScrollElement: () => box.current,
    estimateSize: () => LINE_PIXELS,
    overscan: 20,
  });
  const last = shown.at(-1);
  // The height also grows when a line turns out to wrap.
  const height = rows.getTotalSize();
  useEffect(() => {
    if (last && isAtEnd.current) box.current?.scrollTo({ top: height });
  }, [last, height]);
  const download = () => {
    const href = URL.createObjectURL(new Blob(shown.map((line) => `${line.time} ${nameOf(line)} ${line.text}\n`)));
    Object.assign(document.createElement('a'), { href, download: `${name}.log` }).click();
    URL.revokeObjectURL(href);
  };
  return (
    <>
      <div className="row spread">
        <Search label="Search the log" />
        <div className="row">
          <span className="muted">{isSearching ? 'Searching…' : count(shown.length, 'line')}</span>
          <button type="button" onClick={() => setPaused(paused ? undefined : lines)}>
            {paused ? 'Resume' : 'Pause'}
          </button>
          <button type="button" onClick={download}>
            Download
          </button>
        </div>
      </div>
      {problem && <Notice tone="warn">{problem}</Notice>}
      {search !== undefined && search.problems.length > 0 && <Notice tone="warn">{search.problems.join(' ')}</Notice>}
      {search?.lines.length === MAX_SEARCH_LINES && (
        <p className="muted">Older matches are not shown. The command below prints all of them.</p>
      )}
      <div
        ref={box}
        className="console"
        role="log"
        aria-label="Log"
        aria-live="off"
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the log
        tabIndex={0}
        onScroll={({ currentTarget: { scrollHeight, scrollTop, clientHeight } }) => {
          // Wrapping can move the end away, so only scrolling up stops the log from following.
          if (scrollHeight - scrollTop - clientHeight < 2 * LINE_PIXELS) isAtEnd.current = true;
          else if (scrollTop < lastScrollTop.current) isAtEnd.current = false;
          lastScrollTop.current = scrollTop;
        }}
      >
        {shown.length === 0 && <p className="empty">{emptyText}</p>}
        <div style={{ height, position: 'relative' }}>
          {rows.getVirtualItems().map(({ key, index, start }) => {
            const line = shown[index];
            return (
              line && (
                <div key={key} ref={rows.measureElement} data-index={index} className="log-line" style={{ top: start }}>
                  <time className="muted" title={line.time}>
                    {search !== undefined && `${day.format(new Date(line.time))} `}
                    {clock(line.time)}
                  </time>
                  <span style={{ color: colorOf(line) }}>{nameOf(line)}</span>
                  <span>{line.text}</span>
                </div>
              )
            );
          })}
        </div>
      </div>
      <Command text={searchText === '' ? command : searchCommand} />
    </>
  );
}
