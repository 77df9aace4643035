// Encodes and decodes values with franz-go's schema registry client.
//
//	registry ADDRESS write FORMAT SUBJECT SCHEMA    prints one value in base64
//	registry ADDRESS read VALUE...                  prints the values as JSON
package main

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"

	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/sr"
)

type order struct {
	ID     int    `avro:"id" json:"id"`
	Writer string `avro:"writer" json:"writer"`
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	client := must(sr.NewClient(sr.URLs("http://" + os.Args[1])))
	var header sr.ConfluentHeader
	if os.Args[2] == "write" {
		kind := map[string]sr.SchemaType{"AVRO": sr.TypeAvro, "PROTOBUF": sr.TypeProtobuf, "JSON": sr.TypeJSON}[os.Args[3]]
		created := must(client.CreateSchema(ctx, os.Args[4], sr.Schema{Schema: os.Args[5], Type: kind}))
		if !must(client.CheckCompatibility(ctx, os.Args[4], -1, created.Schema)).Is {
			panic("the schema is incompatible with the latest version")
		}
		value := order{7, "franz-go"}
		var index []int
		var payload []byte
		switch kind {
		case sr.TypeAvro:
			payload = must(avro.Marshal(avro.MustParse(created.Schema.Schema), value))
		case sr.TypeJSON:
			payload = must(json.Marshal(value))
		default:
			index, payload = []int{0}, append([]byte{8, byte(value.ID), 18, byte(len(value.Writer))}, value.Writer...)
		}
		fmt.Printf("%q\n", base64.StdEncoding.EncodeToString(append(must(header.AppendEncode(nil, created.ID, index)), payload...)))
		return
	}
	var values []order
	for _, text := range os.Args[3:] {
		id, payload, err := header.DecodeID(must(base64.StdEncoding.DecodeString(text)))
		schema := must(client.SchemaByID(ctx, must(id, err)))
		var value order
		switch schema.Type {
		case sr.TypeAvro:
			err = avro.Unmarshal(avro.MustParse(schema.Schema), payload, &value)
		case sr.TypeJSON:
			err = json.Unmarshal(payload, &value)
		default:
			_, payload, err = header.DecodeIndex(payload, 0)
			number, size := binary.Uvarint(payload[1:])
			value = order{int(number), string(payload[size+3:])}
		}
		values = append(values, must(value, err))
	}
	fmt.Println(string(must(json.Marshal(values))))
}
