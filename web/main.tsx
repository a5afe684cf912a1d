import './styles/main.css';
import { QueryClientProvider, useQuery } from '@tanstack/react-query';
import { lazy, useEffect } from 'react';
import { createRoot } from 'react-dom/client';
import { Route, Router, Switch, useLocation } from 'wouter';
import { DialogHost } from './components/action.tsx';
import { Boundary, Empty, Loading, NotFound, Notice, Page } from './components/basics.tsx';
import { LabNotices } from './components/lab.tsx';
import { queries, RETRY_MS, restartReads, SESSION_KEY } from './data/api.ts';
import { followCluster, useCluster } from './data/cluster.ts';
import { clock } from './data/format.ts';
import { denial, fetchSession, loginFromAddress } from './data/session.ts';
import { restoreTheme } from './data/theme.ts';
import type { UserInfo } from './data/types.ts';
import { sectionOf } from './navigation/sections.ts';
import { Sidebar } from './navigation/sidebar.tsx';
import { Audit } from './pages/audit.tsx';
import { History } from './pages/history.tsx';
import { Images } from './pages/images.tsx';
import { Ingress } from './pages/ingress.tsx';
import { Login } from './pages/login.tsx';
import { ClusterMap } from './pages/map.tsx';
import { NetworkPage, Networks } from './pages/networks.tsx';
import { NodePage, Nodes } from './pages/nodes.tsx';
import { Notifications } from './pages/notifications.tsx';
import { Overview } from './pages/overview.tsx';
import { PayloadPage, Payloads } from './pages/payloads.tsx';
import { ServicePage, TaskPage } from './pages/service.tsx';
import { Services } from './pages/services.tsx';
import { StackPage, Stacks } from './pages/stacks.tsx';
import { Tokens } from './pages/tokens.tsx';
import { Account, UserPage, Users } from './pages/users.tsx';
import { VolumePage } from './pages/volume.tsx';
import { Volumes } from './pages/volumes.tsx';

// The Compose loader is as large as all other pages together.
const Deploy = lazy(() => import('./pages/deploy.tsx'));

function Pages({ user }: { user: UserInfo }) {
  const section = sectionOf(useLocation()[0]);
  if (section?.group === 'Access' && denial.admin())
    return (
      <Page title={section.label}>
        <Empty title="You may not see this page">{denial.admin()}</Empty>
      </Page>
    );
  return (
    <Switch>
      <Route path="/" component={Overview} />
      <Route path="/map" component={ClusterMap} />
      <Route path="/services" component={Services} />
      <Route path="/services/:name/:tab?">{({ name, tab }) => <ServicePage name={name} tab={tab} />}</Route>
      <Route path="/stacks" component={Stacks} />
      <Route path="/deploy" component={Deploy} />
      <Route path="/stacks/:name/:tab?">{({ name, tab }) => <StackPage name={name} tab={tab} />}</Route>
      <Route path="/tasks/:id/:tab?">{({ id, tab }) => <TaskPage id={id} tab={tab} />}</Route>
      <Route path="/nodes" component={Nodes} />
      <Route path="/nodes/:id">{({ id }) => <NodePage id={id} />}</Route>
      <Route path="/history" component={History} />
      <Route path="/images" component={Images} />
      <Route path="/ingress" component={Ingress} />
      <Route path="/networks" component={Networks} />
      <Route path="/networks/:name">{({ name }) => <NetworkPage name={name} />}</Route>
      <Route path="/secrets">{() => <Payloads kind="secret" />}</Route>
      <Route path="/secrets/:name">{({ name }) => <PayloadPage kind="secret" name={name} />}</Route>
      <Route path="/configs">{() => <Payloads kind="config" />}</Route>
      <Route path="/configs/:name">{({ name }) => <PayloadPage kind="config" name={name} />}</Route>
      <Route path="/volumes" component={Volumes} />
      <Route path="/volumes/:id">{({ id }) => <VolumePage id={id} />}</Route>
      <Route path="/users" component={Users} />
      <Route path="/users/:name">{({ name }) => <UserPage name={name} />}</Route>
      <Route path="/tokens" component={Tokens} />
      <Route path="/audit" component={Audit} />
      <Route path="/notifications" component={Notifications} />
      <Route path="/account">{() => <Account user={user} />}</Route>
      <Route>
        <NotFound what="page" />
      </Route>
    </Switch>
  );
}

/** Starts each page at its top, for the eye and for the keyboard. */
function enterPage(main: HTMLElement | null): void {
  main?.focus({ preventScroll: true });
  scrollTo(0, 0);
}

function Shell({ user }: { user: UserInfo }) {
  const { isLoaded, outage, leader } = useCluster();
  const [path] = useLocation();
  const hasRole = user.Grants.length > 0;
  const grants = JSON.stringify(user.Grants);
  // A feed continues from its cursor, so other roles need a new one.
  useEffect(() => {
    const stop = new AbortController();
    if (grants !== '[]') void followCluster(stop.signal);
    return () => {
      stop.abort();
      void restartReads();
    };
  }, [grants]);
  const isStale = isLoaded && (outage !== undefined || leader === undefined);
  return (
    <div className="shell">
      <Sidebar user={user} isStale={isStale} />
      <main
        ref={enterPage}
        tabIndex={-1}
        className={isStale ? 'stack stale' : 'stack'}
        key={path.split('/', 3).join('/')}
      >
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
        {hasRole ? <Boundary>{isLoaded ? <Pages user={user} /> : <Loading />}</Boundary> : <Account user={user} />}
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
  return data === null ? (
    <Login error={loginError} />
  ) : (
    <DialogHost>
      <Shell user={data.User} />
    </DialogHost>
  );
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

restoreTheme();
// A login link that is pasted into an open dashboard changes only the fragment.
addEventListener('hashchange', () => location.hash.startsWith('#code=') && location.reload());
// Another tab has logged in or out.
addEventListener('storage', ({ key }) => key === SESSION_KEY && location.reload());
loginFromAddress().then(() => render(), render);
