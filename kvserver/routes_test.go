package kvserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/testclient"
)

// securedMember has every port and every route, behind TLS.
type securedMember struct {
	*Server
	t                         *testing.T
	client, metrics, peer     string
	monitor, ordinary, member *tls.Config
}

func newSecuredMember(t *testing.T) *securedMember {
	config := single(t)
	files, prometheus := monitoredFiles(t)
	files.RequireClientCert = false // tokens name the users; the CA file still demands a certificate
	m := &securedMember{t: t, metrics: loopback.Address(t), peer: loopback.Address(t), monitor: prometheus}
	holder := func(name string) *tls.Config {
		stem := filepath.Join(filepath.Dir(files.CA), name)
		pair, err := tls.LoadX509KeyPair(stem+".crt", stem+".key")
		m.check(err)
		return &tls.Config{RootCAs: prometheus.RootCAs, Certificates: []tls.Certificate{pair}}
	}
	m.ordinary, m.member = holder("healthcheck-client"), holder("hosts/m0/peer")
	config.EnableV2, config.EnablePprof, config.BcryptCost, config.ClientTLS, config.PeerTLS = true, true, 4, files, files
	config.Archive.Place.URL = t.TempDir()
	config.ListenClientURLs, config.ListenMetricsURLs = []string{"https://127.0.0.1:0"}, []string{"https://" + m.metrics}
	config.ListenPeerURLs, config.InitialAdvertisePeerURLs = []string{"https://" + m.peer}, []string{"https://" + m.peer}
	m.Server = running(t, config)
	m.client = m.clients[0].Addr().String()
	return m
}

func (m *securedMember) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// routeCaller is one of the kinds of callers in testdata/routes.txt.
type routeCaller struct {
	testclient.Person
	name string
	tls  *tls.Config
}

// call returns the first response or the error.
func (m *securedMember) call(c routeCaller, method, body string) string {
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(method[1:], "/", ".")))
	m.check(err)
	described := found.(protoreflect.MethodDescriptor)
	request, response := dynamicpb.NewMessage(described.Input()), dynamicpb.NewMessage(described.Output())
	m.check(protojson.Unmarshal([]byte(cmp.Or(body, "{}")), request))
	ctx, cancel := context.WithTimeout(c.Ctx(), time.Minute)
	defer cancel()
	stream, err := c.Conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: described.IsStreamingClient()}, method)
	m.check(err)
	_ = stream.SendMsg(request) // RecvMsg has the error
	if err := stream.RecvMsg(response); err != nil {
		return err.Error()
	}
	return response.String()
}

// request returns the status, and the body of an error.
func (m *securedMember) request(c routeCaller, method, address, path, body string) string {
	request, err := http.NewRequestWithContext(m.t.Context(), method, "https://"+address+path, strings.NewReader(body))
	m.check(err)
	if c.Token != "" {
		request.Header.Set("Authorization", c.Token)
		if strings.HasPrefix(path, "/v2/") {
			request.SetBasicAuth(c.name, "secret")
		}
	}
	response, err := (&http.Transport{TLSClientConfig: c.tls, DisableKeepAlives: true}).RoundTrip(request)
	m.check(err)
	defer response.Body.Close()
	if response.StatusCode < http.StatusBadRequest {
		return response.Status
	}
	text, _ := io.ReadAll(response.Body)
	return response.Status + ": " + string(text)
}

// enableAuth returns the callers, each with more rights than the one before.
func (m *securedMember) enableAuth() []routeCaller {
	anybody := routeCaller{testclient.ConnectTLS(m.t, addressOf(m.Server), m.ordinary), "client", m.ordinary}
	v3 := func(method, body string) { m.call(anybody, "/etcdserverpb."+method, body) }
	v2 := func(path, body string) { m.request(anybody, http.MethodPut, m.client, "/v2/auth/"+path, body) }
	v3("Lease/LeaseGrant", `{"ID":7,"TTL":3600}`)
	v3("KV/Put", `{"key":"dA==","lease":7}`)
	v2("roles/guest", `{"role":"guest"}`)
	v2("roles/user", `{"role":"user"}`)
	v2("roles/keys", `{"role":"keys","permissions":{"kv":{"read":["*"],"write":["*"]}}}`)
	users := []string{"user", "keys", "root"}
	for _, name := range users {
		v3("Auth/UserAdd", fmt.Sprintf(`{"name":%q,"password":"secret"}`, name))
		v3("Auth/RoleAdd", fmt.Sprintf(`{"name":%q}`, name))
		v3("Auth/UserGrantRole", fmt.Sprintf(`{"user":%q,"role":%[1]q}`, name))
		v2("users/"+name, fmt.Sprintf(`{"user":%q,"password":"secret","roles":[%[1]q]}`, name))
	}
	v3("Auth/RoleGrantPermission", `{"name":"keys","perm":{"permType":"READWRITE","key":"AA==","range_end":"AA=="}}`)
	v2("enable", "")
	v3("Auth/AuthEnable", "")
	callers := []routeCaller{{testclient.ConnectTLS(m.t, addressOf(m.Server), m.monitor), "monitor", m.monitor}, anybody}
	for _, name := range users {
		callers = append(callers, routeCaller{anybody.Login(name, "secret"), name, m.ordinary})
	}
	return callers
}

// served returns the gRPC methods, the protocols of the peer port, and the patterns of HTTP. A
// ServeMux does not tell its patterns, so they are read from the source.
func (m *securedMember) served() []string {
	all := peerport.Protocols()
	for service, info := range m.grpc.GetServiceInfo() {
		for _, method := range info.Methods {
			all = append(all, "/"+service+"/"+method.Name)
		}
	}
	for file := range protoregistry.GlobalFiles.RangeFiles {
		for i := 0; strings.HasPrefix(string(file.Package()), "muster.") && i < file.Services().Len(); i++ {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				all = append(all, fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(j).Name()))
			}
		}
	}
	m.check(filepath.WalkDir(".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "test") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		for node := range ast.Preorder(file) {
			if call, ok := node.(*ast.CallExpr); ok && len(call.Args) == 2 {
				if f, ok := call.Fun.(*ast.SelectorExpr); ok && strings.TrimSuffix(f.Sel.Name, "Func") == "Handle" {
					all = append(all, types.ExprString(call.Args[0]))
				}
			}
		}
		return err
	}))
	return all
}

// joinAs opens a protocol of the peer port.
func (m *securedMember) joinAs(config *tls.Config, protocol string) (net.Conn, error) {
	port, err := peerport.Listen([]string{"127.0.0.1:0"}, peerport.Config{Cluster: m.replica.Cluster(), Member: 1, ClientTLS: config, Logger: discard()})
	m.check(err)
	m.t.Cleanup(func() { port.Close() })
	return port.Dial(m.t.Context(), peerport.Protocol(protocol), m.peer, m.replica.Member())
}

var (
	// Observe ends without a response for a caller who may not read, as in etcd.
	refusedAnswer = regexp.MustCompile(`^401|^EOF$|PermissionDenied|permission denied|user name is empty|metrics and health only`)
	absentAnswer  = regexp.MustCompile(`^405|^501|404 page not found|Unimplemented`)
)

func TestWhoMayCallWhat(t *testing.T) {
	t.Parallel()
	m := newSecuredMember(t)
	callers := m.enableAuth()
	root := callers[len(callers)-1]
	expect := func(who, what string, try func(routeCaller) string) {
		for _, c := range callers {
			if answer := try(c); refusedAnswer.MatchString(answer) == (c.name == who) {
				t.Errorf("%s is for %s, and %s gets: %.200s", what, who, c.name, answer)
			}
			if c.name == who {
				return
			}
		}
	}
	absent := func(what, answer string) {
		if !absentAnswer.MatchString(answer) {
			t.Errorf("%s is not listed, but answers: %.200s", what, answer)
		}
	}
	table, err := os.ReadFile("testdata/routes.txt")
	m.check(err)
	var listed []string
	methods := map[string][]string{}
	for _, row := range regexp.MustCompile(`(?m)^(\w+) +(?:([A-Z,]+) )?(\S+) ?(.*)$`).FindAllStringSubmatch(string(table), -1) {
		who, verbs, name, rest := row[1], row[2], row[3], row[4]
		path, _, _ := strings.Cut(name, "?")
		listed = append(listed, name, rest, strconv.Quote(path), strconv.Quote(verbs+" "+path))
		switch {
		case who == "member" && name[0] == '/':
			absent(name+" on the client port", m.call(root, name, ""))
		case who == "member":
			for _, config := range []*tls.Config{m.monitor, m.ordinary, m.member} {
				conn, err := m.joinAs(config, name)
				if (err == nil) != (config == m.member) {
					t.Errorf("%s, as a member %t: %v", name, config == m.member, err)
				}
				if err == nil {
					conn.Close()
				}
			}
		case verbs == "":
			expect(who, name, func(c routeCaller) string { return m.call(c, name, rest) })
		case who == "metrics":
			absent(name+" on the client port", m.request(root, verbs, m.client, name, ""))
		default:
			for verb := range strings.SplitSeq(verbs, ",") {
				methods[name] = append(methods[name], verb)
				expect(who, verb+" "+name, func(c routeCaller) string { return m.request(c, verb, m.client, name, "") })
				if who != "monitor" {
					absent(name+" on the metrics port", m.request(root, verb, m.metrics, name, ""))
				}
			}
		}
	}
	for path, known := range methods {
		for _, verb := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete} {
			if !slices.Contains(known, verb) {
				absent(verb+" "+path, m.request(root, verb, m.client, path, ""))
			}
		}
	}
	for _, route := range m.served() {
		if !slices.Contains(listed, route) {
			t.Errorf("testdata/routes.txt does not say who may call %s", route)
		}
	}
}

func TestConnectionsEndWithTheirCA(t *testing.T) {
	t.Parallel()
	m := newSecuredMember(t)
	web := func(address string, config *tls.Config) net.Conn {
		conn, err := tls.Dial("tcp", address, config)
		m.check(err)
		fmt.Fprint(conn, "GET /health HTTP/1.1\r\nHost: m0\r\n\r\n")
		_, err = conn.Read(make([]byte, 1))
		m.check(err)
		return conn
	}
	peer, err := m.joinAs(m.member, string(peerport.Raft))
	m.check(err)
	open := map[string]net.Conn{"client": web(m.client, m.ordinary), "monitoring": web(m.client, m.monitor), "metrics": web(m.metrics, m.ordinary), "peer": peer}

	bundle := m.config.ClientTLS.CA
	next, nextClient, _ := testclient.Certificates(t)
	oldCA, _ := os.ReadFile(bundle)
	nextCA, _ := os.ReadFile(next.CA)
	m.check(os.WriteFile(bundle, slices.Concat(oldCA, nextCA), 0o600))
	nextClient.RootCAs = m.ordinary.RootCAs
	stays := web(m.client, nextClient)
	defer stays.Close()
	m.check(os.Rename(next.CA, bundle))

	for name, conn := range open {
		conn.SetDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the %s connection outlives its CA", name)
		}
		conn.Close()
	}
	fmt.Fprint(stays, "GET /version HTTP/1.1\r\nHost: m0\r\nConnection: close\r\n\r\n")
	if answer, err := io.ReadAll(stays); !strings.Contains(string(answer), "etcdserver") {
		t.Errorf("the connection of the remaining CA: %q, %v", answer, err)
	}
}
