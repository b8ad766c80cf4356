// Viper prints the setting `color` of a file, and again each time that WatchConfig reports a change.
package main

import (
	"fmt"
	"log"
	"os"

	"github.com/fsnotify/fsnotify"
	"github.com/spf13/viper"
)

func main() {
	viper.SetConfigFile(os.Args[1])
	if err := viper.ReadInConfig(); err != nil {
		log.Fatal(err)
	}
	first := viper.GetString("color")
	viper.OnConfigChange(func(fsnotify.Event) { fmt.Println(viper.GetString("color")) })
	viper.WatchConfig()
	// This line also says that the watch is in place.
	fmt.Println(first)
	select {}
}
