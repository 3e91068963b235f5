// Command orders is a whole application: it bills the orders of a shop. In a checkout:
//
//	go run ./cmd/perdure dev --data dev-data --realm examples/orders/realm.yaml
//	go run ./examples/orders    # in a second terminal, until Ctrl-C
//
// It places five orders. Four workers then charge the cards, add to each customer's total, and publish
// invoices. One card works only at the second try, one never works, and one order lacks its amount. See
// the results:
//
//	go run ./cmd/perdure browse invoices
//	go run ./cmd/perdure map ls totals totals
//	go run ./cmd/perdure deadletter ls failed
//
// Read realm.yaml first: it has the rules for order, retries and dead letters. billing.go is the part to
// copy into a program of your own, and billing_test.go tests it with package perduretest.
package main
