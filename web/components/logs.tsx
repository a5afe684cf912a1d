import { useVirtualizer } from '@tanstack/react-virtual';
import { useEffect, useRef, useState } from 'react';
import { findTask, useCluster } from '../data/cluster.ts';
import { clock, count } from '../data/format.ts';
import { type LogLine, mergeLogLines, readPlainLog } from '../data/logs.ts';
import { serviceColor, taskName } from '../data/states.ts';
import { Command, Notice, Search, useMatcher } from './basics.tsx';

const MAX_LINES = 10_000;
const FLUSH_MS = 150;
const LINE_PIXELS = 21;
/** A browser opens only six connections to a server, so more sources than this are polled. */
const MAX_STREAMS = 2;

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

/** Shows the merged logs of `sources`, which are paths such as `/services/ID`. `name` is used for the download. */
export default function Logs({
  sources,
  name,
  command,
}: {
  sources: readonly string[];
  name: string;
  command: string;
}) {
  const cluster = useCluster();
  const { lines, problem } = useLog(sources);
  const [paused, setPaused] = useState<readonly LogLine[]>();
  const matches = useMatcher();
  const nameOf = ({ taskId }: LogLine) => {
    const task = findTask(taskId);
    return task ? taskName(cluster, task) : taskId.slice(0, 12);
  };
  const shown = (paused ?? lines).filter((line) => matches(line.text) || matches(nameOf(line)));
  const box = useRef<HTMLDivElement>(null);
  const isAtEnd = useRef(true);
  const rows = useVirtualizer({
    count: shown.length,
    getScrollElement: () => box.current,
    estimateSize: () => LINE_PIXELS,
    overscan: 20,
  });
  const last = shown.at(-1);
  useEffect(() => {
    if (last && isAtEnd.current) box.current?.scrollTo({ top: (shown.length + 1) * LINE_PIXELS });
  }, [last, shown.length]);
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
          <span className="muted">{count(shown.length, 'line')}</span>
          <button type="button" onClick={() => setPaused(paused ? undefined : lines)}>
            {paused ? 'Resume' : 'Pause'}
          </button>
          <button type="button" onClick={download}>
            Download
          </button>
        </div>
      </div>
      {problem && <Notice tone="warn">{problem}</Notice>}
      <div
        ref={box}
        className="console"
        role="log"
        aria-label="Log"
        aria-live="off"
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the log
        tabIndex={0}
        onScroll={({ currentTarget: { scrollHeight, scrollTop, clientHeight } }) => {
          isAtEnd.current = scrollHeight - scrollTop - clientHeight < 2 * LINE_PIXELS;
        }}
      >
        {shown.length === 0 && <p className="empty">{lines.length > 0 ? 'No lines match.' : 'Waiting for output…'}</p>}
        <div style={{ height: rows.getTotalSize(), position: 'relative' }}>
          {rows.getVirtualItems().map(({ key, index, start }) => {
            const line = shown[index];
            return (
              line && (
                <div key={key} className="log-line" style={{ top: start }}>
                  <time className="muted" title={line.time}>
                    {clock(line.time)}
                  </time>
                  <span style={{ color: serviceColor(cluster, findTask(line.taskId)?.ServiceID ?? '') }}>
                    {nameOf(line)}
                  </span>
                  <span>{line.text}</span>
                </div>
              )
            );
          })}
        </div>
      </div>
      <Command text={command} />
    </>
  );
}
