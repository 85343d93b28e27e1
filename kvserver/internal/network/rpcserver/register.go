package rpcserver

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"
)

// Add adds unary methods of a service. Every request passes through the interceptors.
func (m Methods) Add(description *grpc.ServiceDesc, service any, interceptors []grpc.UnaryServerInterceptor, names ...string) {
	interceptor := chain(interceptors)
	for _, name := range names {
		m["/"+description.ServiceName+"/"+name] = find(description, service, interceptor, name)
	}
}

// Handle adds one unary method, which may return Encoded.
func Handle[Request any](m Methods, name string, interceptors []grpc.UnaryServerInterceptor, handle func(context.Context, *Request) (any, error)) {
	interceptor, info := chain(interceptors), &grpc.UnaryServerInfo{FullMethod: name}
	handler := func(ctx context.Context, request any) (any, error) { return handle(ctx, request.(*Request)) }
	m[name] = func(ctx context.Context, decode func(any) error) (any, error) {
		request := new(Request)
		if err := decode(request); err != nil {
			return nil, err
		}
		if interceptor == nil {
			return handler(ctx, request)
		}
		return interceptor(ctx, request, info, handler)
	}
}

// chain returns one interceptor for several; nil for none.
func chain(interceptors []grpc.UnaryServerInterceptor) grpc.UnaryServerInterceptor {
	if len(interceptors) == 0 {
		return nil
	}
	return func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		p := &passage{left: interceptors, info: info, handle: handle}
		p.next = p.proceed
		return p.proceed(ctx, request)
	}
}

// passage is a request on its way through the interceptors.
type passage struct {
	left   []grpc.UnaryServerInterceptor
	info   *grpc.UnaryServerInfo
	handle grpc.UnaryHandler
	next   grpc.UnaryHandler // is proceed
}

func (p *passage) proceed(ctx context.Context, request any) (any, error) {
	if len(p.left) == 0 {
		return p.handle(ctx, request)
	}
	interceptor := p.left[0]
	p.left = p.left[1:]
	return interceptor(ctx, request, p.info, p.next)
}

func find(description *grpc.ServiceDesc, service any, interceptor grpc.UnaryServerInterceptor, name string) Method {
	for _, method := range description.Methods {
		if method.MethodName == name {
			return func(ctx context.Context, decode func(any) error) (any, error) {
				return method.Handler(service, ctx, decode, interceptor)
			}
		}
	}
	panic(fmt.Sprintf("%s has no method %s", description.ServiceName, name))
}

// Add adds streaming methods of a service. Every stream passes through the interceptors.
func (m Streams) Add(description *grpc.ServiceDesc, service any, interceptors []grpc.StreamServerInterceptor, names ...string) {
	for _, method := range description.Streams {
		if !slices.Contains(names, method.StreamName) {
			continue
		}
		info := &grpc.StreamServerInfo{
			FullMethod:     "/" + description.ServiceName + "/" + method.StreamName,
			IsClientStream: method.ClientStreams, IsServerStream: method.ServerStreams,
		}
		handle := method.Handler
		for _, interceptor := range slices.Backward(interceptors) {
			next := handle
			handle = func(service any, stream grpc.ServerStream) error { return interceptor(service, stream, info, next) }
		}
		m[info.FullMethod] = func(stream grpc.ServerStream) error { return handle(service, stream) }
	}
}
