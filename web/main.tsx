import './styles/main.css';
import { QueryClientProvider, useMutation, useQuery } from '@tanstack/react-query';
import { useEffect } from 'react';
import { createRoot } from 'react-dom/client';
import { Link, Route, Router, Switch, useLocation } from 'wouter';
import { Badge, Boundary, Empty, Failure, Loading, NotFound, Notice } from './components/basics.tsx';
import { Icon, type IconName } from './components/icon.tsx';
import { LabNotices } from './components/lab.tsx';
import { isLab, queries, RETRY_MS, SESSION_KEY } from './data/api.ts';
import { followFeed, useCluster } from './data/cluster.ts';
import { clock, number } from './data/format.ts';
import { fetchSession, loginFromAddress, logOut } from './data/session.ts';
import type { UserInfo } from './data/types.ts';
import { Login } from './pages/login.tsx';
import { ClusterMap } from './pages/map.tsx';
import { NodePage, Nodes } from './pages/nodes.tsx';
import { Overview } from './pages/overview.tsx';
import { ServicePage, TaskPage } from './pages/service.tsx';
import { Services, StackPage } from './pages/services.tsx';

const { style } = document.documentElement;
style.colorScheme = localStorage.getItem('theme') ?? '';

function switchTheme(): void {
  const isDark = style.colorScheme ? style.colorScheme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  style.colorScheme = isDark ? 'light' : 'dark';
  localStorage.setItem('theme', style.colorScheme);
}

function Pages() {
  return (
    <Switch>
      <Route path="/" component={Overview} />
      <Route path="/map" component={ClusterMap} />
      <Route path="/services" component={Services} />
      <Route path="/services/:name/:tab?">{({ name, tab }) => <ServicePage name={name} tab={tab} />}</Route>
      <Route path="/stacks/:name/:tab?">{({ name, tab }) => <StackPage name={name} tab={tab} />}</Route>
      <Route path="/tasks/:id/:tab?">{({ id, tab }) => <TaskPage id={id} tab={tab} />}</Route>
      <Route path="/nodes" component={Nodes} />
      <Route path="/nodes/:id">{({ id }) => <NodePage id={id} />}</Route>
      <Route>
        <NotFound what="page" />
      </Route>
    </Switch>
  );
}

function Shell({ user }: { user: UserInfo }) {
  const { isLoaded, outage, leader, nodes, services } = useCluster();
  const [path] = useLocation();
  const hasRole = user.Grants.length > 0;
  const logout = useMutation({ mutationFn: logOut });
  useEffect(() => {
    const stop = new AbortController();
    if (hasRole) void followFeed(stop.signal);
    return () => stop.abort();
  }, [hasRole]);
  const isStale = isLoaded && (outage !== undefined || leader === undefined);
  const item = (href: string, section: RegExp, icon: IconName, label: string, amount?: number) => (
    <Link href={href} aria-current={section.test(path) && 'page'}>
      <Icon name={icon} />
      {label}
      {isLoaded && amount !== undefined && <small>{number(amount)}</small>}
    </Link>
  );
  return (
    <div className="shell">
      <aside>
        <div className="brand">Ruche{isLab && <span className="tag">lab</span>}</div>
        <nav aria-label="Main">
          {item('/', /^\/$/, 'overview', 'Overview')}
          {item('/map', /^\/map/, 'map', 'Cluster map')}
          {item('/services', /^\/(services|stacks|tasks)/, 'services', 'Services', services.length)}
          {item('/nodes', /^\/nodes/, 'nodes', 'Nodes', nodes.length)}
        </nav>
        <div>{isLoaded && <Badge tone={isStale ? 'warn' : 'good'} label={isStale ? 'Stale' : 'Live'} />}</div>
        <div className="account">
          <div>
            <strong>{user.Name}</strong>
            <br />
            <small>{[...new Set(user.Grants.map(({ Role }) => Role))].join(', ')}</small>
          </div>
          <button type="button" className="quiet" title="Switch theme" aria-label="Switch theme" onClick={switchTheme}>
            <Icon name="theme" />
          </button>
          <button type="button" className="quiet" title="Log out" aria-label="Log out" onClick={() => logout.mutate()}>
            <Icon name="logout" />
          </button>
        </div>
      </aside>
      <main className={isStale ? 'stack stale' : 'stack'} key={path.split('/', 3).join('/')}>
        <Failure error={logout.error} />
        {outage && (
          <Notice tone="warn">
            The connection to the manager was lost at {clock(outage.since)} ({outage.reason}).{' '}
            {isLoaded && 'This data is stale. '}
            Reconnecting…
          </Notice>
        )}
        {isStale && !outage && (
          <Notice tone="warn">The manager has no leader. This data may be stale, and changes are not possible.</Notice>
        )}
        <LabNotices />
        {hasRole ? (
          <Boundary>{isLoaded ? <Pages /> : <Loading />}</Boundary>
        ) : (
          <Empty title="You have no role yet">Ask an administrator for one.</Empty>
        )}
      </main>
    </div>
  );
}

function App({ loginError }: { loginError: Error | undefined }) {
  const { data, error } = useQuery({
    queryKey: ['session'],
    queryFn: fetchSession,
    refetchInterval: ({ state }) => (state.error ? RETRY_MS : state.data ? 60_000 : false),
  });
  if (data === undefined)
    return (
      <main className="login">
        <Loading error={error} />
      </main>
    );
  return data === null ? <Login error={loginError} /> : <Shell user={data.User} />;
}

function render(loginError?: Error): void {
  createRoot(document.body.appendChild(document.createElement('div'))).render(
    <QueryClientProvider client={queries}>
      <Router base="/ui">
        <App loginError={loginError} />
      </Router>
    </QueryClientProvider>,
  );
}

// A login link that is pasted into an open dashboard changes only the fragment.
addEventListener('hashchange', () => location.hash.startsWith('#code=') && location.reload());
// Another tab has logged in or out.
addEventListener('storage', ({ key }) => key === SESSION_KEY && location.reload());
loginFromAddress().then(() => render(), render);
